//go:build kafka

// Command golang runs franz-go, sarama or kafka-go clients on request. Its first argument names the library,
// and the package clients describes the rest.
package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/IBM/sarama"
)

// client is one producer or consumer of a library.
type client interface {
	open(kind, topic, id string) error
	send(partition int32, value string)
	begin() error
	commit() error
	abort() error
}

var (
	errRetry   = errors.New("the request can be repeated")
	errUnknown = errors.New("the outcome is unknown")
)

// settings are those of one client.
type settings struct {
	name, bootstrap, user, password string
	tls                             *tls.Config // nil for PLAINTEXT
}

func (s settings) report(event string, err error) {
	if err != nil {
		event += " " + strings.ReplaceAll(err.Error(), "\n", " ")
	}
	fmt.Println(s.name, event)
}

func (s settings) delivered(value string, err error) {
	if err != nil {
		s.report("failed "+value, err)
	} else {
		s.report("acked "+value, nil)
	}
}

func main() {
	sarama.Logger = log.New(os.Stderr, "", log.Ltime|log.Lmicroseconds)
	s := settings{bootstrap: os.Args[2]}
	if len(os.Args) > 3 {
		ca, err := os.ReadFile(os.Args[3])
		if err != nil {
			log.Fatal(err)
		}
		s.tls, s.user, s.password = &tls.Config{RootCAs: x509.NewCertPool()}, os.Args[4], os.Args[5]
		s.tls.RootCAs.AppendCertsFromPEM(ca)
	}
	queues := map[string]chan []string{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		request := strings.Fields(lines.Text())
		if s.name = request[0]; queues[s.name] == nil {
			queues[s.name] = make(chan []string, 10000)
			var c client = &franzClient{settings: s}
			switch os.Args[1] {
			case "sarama":
				c = &saramaClient{settings: s}
			case "kafkago":
				c = &kafkaGoClient{settings: s}
			}
			go serve(c, s, queues[s.name])
		}
		queues[s.name] <- request[1:]
	}
}

func serve(c client, s settings, requests <-chan []string) {
	for r := range requests {
		var err error
		switch r[0] {
		case "send":
			partition, _ := strconv.Atoi(r[1])
			c.send(int32(partition), r[2])
			continue
		case "open":
			err = c.open(r[1], r[2], r[3])
		case "begin":
			err = c.begin()
		case "commit":
			err = c.commit()
		case "abort":
			err = c.abort()
		}
		switch {
		case err == nil:
			s.report("done ok", nil)
		case errors.Is(err, errRetry):
			s.report("done retry", err)
		case errors.Is(err, errUnknown):
			s.report("done unknown", err)
		default:
			s.report("done error", err)
		}
	}
}
