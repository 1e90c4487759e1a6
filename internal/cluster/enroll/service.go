package enroll

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/mwqueue/mw/internal/security/access"
	"github.com/rs/zerolog"
)

const (
	maxRequestBytes = 8 << 10
	requestTimeout  = 8 * time.Second
)

// Serve answers the requests of hosts on l until ctx is done, and closes l.
func (r *Registry) Serve(ctx context.Context, l net.Listener, accessFile string) error {
	defer l.Close()
	file, err := access.Read(accessFile)
	if err != nil {
		return err
	}
	current := file.Follow()
	config := &tls.Config{
		MinVersion: tls.VersionTLS13,
		ClientAuth: tls.RequestClientCert, // A renewal may need the certificate.
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return new(current.File().AgentCertificate()), nil
		},
	}
	mux := http.NewServeMux()
	mux.Handle("POST "+joinRoute, handler(r, r.join))
	mux.Handle("POST "+renewRoute, handler(r, r.renew))
	mux.Handle("POST "+leaveRoute, handler(r, r.leave))
	if r.Others != nil {
		mux.Handle("/", r.Others)
	}
	server := &http.Server{
		Handler: mux, ReadTimeout: requestTimeout, WriteTimeout: 2 * requestTimeout, MaxHeaderBytes: maxRequestBytes,
		ErrorLog: log.New(io.Discard, "", 0), // would log every port scan
	}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(tls.NewListener(l, config)); ctx.Err() == nil {
		return err
	}
	return nil
}

func handler[Q any](r *Registry, answer func(context.Context, Q) (Grant, error)) http.HandlerFunc {
	sampledLog := r.log.Sample(&zerolog.BurstSampler{Burst: 5, Period: time.Minute}) // A waiting host repeats its request.
	return func(w http.ResponseWriter, request *http.Request) {
		var q Q
		if err := json.NewDecoder(http.MaxBytesReader(w, request.Body, maxRequestBytes)).Decode(&q); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if renewal, ok := any(&q).(*Renewal); ok && len(request.TLS.PeerCertificates) > 0 {
			renewal.certificate = request.TLS.PeerCertificates[0]
		}
		ctx, cancel := context.WithTimeout(request.Context(), requestTimeout)
		defer cancel()
		g, err := answer(ctx, q)
		_, isNameInUse := errors.AsType[NameInUse](err)
		_, isNameBusy := errors.AsType[NameBusy](err)
		switch _, isRefusal := errors.AsType[Refusal](err); {
		case err == nil:
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write(encode(g)) // The host repeats a request whose reply is lost.
		case isNameInUse:
			http.Error(w, err.Error(), http.StatusPreconditionFailed)
		case isNameBusy:
			sampledLog.Warn().Str("peer", request.RemoteAddr).Err(err).Msg("host refused")
			w.Header().Set(detailHeader, detailNameBusy)
			http.Error(w, err.Error(), http.StatusForbidden)
		case isRefusal:
			// Anyone can cause a refusal, so it must not displace entries of the bounded audit log.
			r.log.Warn().Str("peer", request.RemoteAddr).Err(err).Msg("host refused")
			http.Error(w, err.Error(), http.StatusForbidden)
		case errors.Is(err, ErrRevoked):
			w.Header().Set(detailHeader, detailRevoked)
			http.Error(w, err.Error(), http.StatusConflict)
		case errors.Is(err, ErrUnknown):
			http.Error(w, err.Error(), http.StatusConflict)
		case errors.Is(err, ErrRemoved):
			http.Error(w, err.Error(), http.StatusGone)
		default:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	}
}
