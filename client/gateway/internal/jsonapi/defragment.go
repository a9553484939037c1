package jsonapi

import (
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
	refusal := h.defrag.Do(r.Context(), r.RemoteAddr, func() bool {
		response := &statusRecorder{ResponseWriter: w}
		h.toMember.ServeHTTP(response, body.replay())
		return response.code == http.StatusOK
	})
	if refusal != nil {
		d.writeError(w, status.Convert(refusal))
	}
}

// statusRecorder notes the final status of a relayed response.
type statusRecorder struct {
	http.ResponseWriter
	code int
}

// WriteHeader implements http.ResponseWriter.
func (s *statusRecorder) WriteHeader(code int) {
	s.code = code
	s.ResponseWriter.WriteHeader(code)
}

// Unwrap lets an http.ResponseController flush the response.
func (s *statusRecorder) Unwrap() http.ResponseWriter { return s.ResponseWriter }
