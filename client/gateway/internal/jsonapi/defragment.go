package jsonapi

import (
	"bytes"
	"maps"
	"net/http"

	"google.golang.org/grpc/status"
)

const defragmentPath = "/v3/maintenance/defragment"

// relayDefragment passes a Defragment to the preferred member, unless the guard refuses it. Package forward guards the
// requests that are translated.
func (h *Handler) relayDefragment(w http.ResponseWriter, r *http.Request) {
	const d = etcd35 // The dialect is not known. The errors of 3.5 have the fields of all.
	body := newRequestBody(w, r, defragmentPath, h.maxMessageBytes, func() {})
	if err := body.load(); err != nil {
		body.refuse(d, err)
		return
	}
	response := &heldResponse{header: make(http.Header), code: http.StatusOK}
	refusal := h.defrag.Do(r.RemoteAddr, func() bool {
		h.toMember.ServeHTTP(response, body.replay())
		return response.code == http.StatusOK
	})
	if refusal != nil {
		d.writeError(w, status.Convert(refusal))
		return
	}
	maps.Copy(w.Header(), response.header)
	w.WriteHeader(response.code)
	_, _ = response.body.WriteTo(w) // The client has gone if that fails.
}

// heldResponse keeps the small response to a Defragment until the guard has decided whether the client gets it.
type heldResponse struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (h *heldResponse) Header() http.Header { return h.header }

// WriteHeader implements http.ResponseWriter.
func (h *heldResponse) WriteHeader(code int) { h.code = code }

// Write implements http.ResponseWriter.
func (h *heldResponse) Write(p []byte) (int, error) { return h.body.Write(p) }
