package console

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"tidemark/internal/operator/convert"
)

const (
	conversionPath = "/api/v1/kafka/conversion"
	// planBytesMax bounds a conversion's plan, which has a few dozen bytes for each partition.
	planBytesMax = 256 << 20
)

var errConverting = errors.New("the node has been stopped for a conversion to Apache Kafka; " +
	"`tidemark kafka convert` completes it, and with --undo goes back")

// convertible is a Node that can take part in a conversion.
type convertible struct {
	Node
	conversion *convert.Node
}

// Convertible adds the routes of a conversion to a node.
func Convertible(node Node, conversion *convert.Node) Node { return convertible{node, conversion} }

// ServeConversion is Serve for a node without a broker, which waits for a conversion to be completed or undone.
func ServeConversion(ln net.Listener, conversion *convert.Node, access Access, log *slog.Logger) (*Server, error) {
	return Serve(ln, convertible{conversion: conversion}, access, log)
}

func (s *Server) conversionRoutes() []route {
	return []route{
		{"GET", conversionPath, responding(s.conversionStatus)},
		{"POST", conversionPath + "/{step}", responding(s.conversionStep)},
	}
}

// bodyLimit returns the size of the largest request body.
func (rt route) bodyLimit() int64 {
	if rt.path == conversionPath+"/{step}" {
		return planBytesMax
	}
	if rt.path == guestRoute {
		return guestBytesMax
	}
	return requestBytesMax
}

// conversion returns nil for a node that cannot be converted.
func (s *Server) conversion() *convert.Node {
	c, _ := s.node.(convertible)
	return c.conversion
}

// isConverting reports whether the broker must not be used.
func (s *Server) isConverting() bool { return s.conversion() != nil && s.conversion().IsPaused() }

// unlessConverting passes requests to next while the broker serves. Afterwards only a conversion's routes work.
func (s *Server) unlessConverting(next http.Handler) http.Handler {
	mux := http.NewServeMux()
	for _, rt := range s.conversionRoutes() {
		mux.HandleFunc(rt.method+" "+rt.path, func(w http.ResponseWriter, r *http.Request) {
			r.Body = http.MaxBytesReader(w, r.Body, rt.bodyLimit())
			if err := s.handleAudited(rt, w, r); err != nil {
				s.refuse(w, r, err)
			}
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/healthz", "/stopz":
			_ = answerHealth(w, nil)
		case "/readyz", "/insyncz":
			_ = answerHealth(w, errConverting)
		default:
			writeJSON(w, http.StatusServiceUnavailable, Problem{Error: errConverting.Error()})
		}
	})
	converting := s.guard(mux)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.isConverting() {
			converting.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

var errNotConvertible = fmt.Errorf("%w: only a node of tidemark serve or standby can be converted", errRefused)

func (s *Server) conversionStatus(_ *http.Request) (any, error) {
	if s.conversion() == nil {
		return nil, errNotConvertible
	}
	return s.conversion().Status(), nil
}

func (s *Server) conversionStep(r *http.Request) (any, error) {
	if s.conversion() == nil {
		return nil, errNotConvertible
	}
	var req convert.Request
	if err := readJSON(r, &req); err != nil {
		return nil, err
	}
	return s.conversion().Do(r.Context(), convert.Step(r.PathValue("step")), req)
}

// Conversion implements convert.Peer.
func (c *Client) Conversion(ctx context.Context) (status convert.Status, err error) {
	err = c.call(ctx, http.MethodGet, conversionPath, nil, &status)
	if failed := new(ResponseError); errors.As(err, &failed) && failed.Status == http.StatusServiceUnavailable {
		return convert.Status{Phase: convert.Starting}, nil
	}
	return status, err
}

// ConversionStep implements convert.Peer.
func (c *Client) ConversionStep(ctx context.Context, step convert.Step, r convert.Request) (convert.Report, error) {
	return receive[convert.Report](ctx, c, http.MethodPost, conversionPath+"/"+string(step), r)
}
