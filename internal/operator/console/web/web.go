// Package web embeds the web console: ES modules that the browser runs as they are, so that
// building Tidemark needs no JavaScript tools. The files hold no data and need no token.
package web

import (
	"embed"
	"net/http"
)

//go:embed index.html static
var files embed.FS

// Patterns are the ServeMux patterns that Serve handles.
var Patterns = []string{"GET /{$}", "GET /static/"}

// policy allows only the node's own scripts, styles and API, and no markup from strings.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Serve responds with one of the console's files.
func Serve(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache")
	http.FileServerFS(files).ServeHTTP(w, r)
}
