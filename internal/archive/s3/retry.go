package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	maxTries = 8
	// A slow request is sent again, as Amazon advises: it will likely take another path. Each try waits twice as long.
	firstPatience = 2 * time.Second
	maxPatience   = time.Minute
)

// try is one attempt at a request. Its context ends when it has made no progress for patience.
type try struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	timer    *time.Timer
	patience time.Duration
}

// silence is the error of a try that made no progress.
type silence time.Duration

func (s silence) Error() string { return "no answer for " + time.Duration(s).String() }

// retrier paces the tries of one request.
type retrier struct {
	patience time.Duration // of the first try
	failures int
}

func (r *retrier) begin(ctx context.Context) *try {
	t := &try{patience: max(r.patience, min(r.patience<<r.failures, maxPatience))}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	t.timer = time.AfterFunc(t.patience, func() { t.cancel(silence(t.patience)) })
	return t
}

func (t *try) progress() { t.timer.Reset(t.patience) }

// end releases t, and returns err in this package's terms.
func (t *try) end(err error) error {
	t.timer.Stop()
	defer t.cancel(nil)
	if cause := context.Cause(t.ctx); err != nil && cause != nil {
		return cause
	}
	return explain(err)
}

// pause waits before the try that follows err. It returns an error if there is to be none.
func (r *retrier) pause(ctx context.Context, err error) error {
	if _, permanent := errors.AsType[*refusal](err); permanent || ctx.Err() != nil {
		return err
	}
	r.failures++
	if r.failures == maxTries {
		return fmt.Errorf("%w (%d tries)", err, maxTries)
	}
	system.Sleep(ctx, system.Jitter(system.Backoff{First: 50 * time.Millisecond, Limit: 5 * time.Second}.Delay(r.failures-1)))
	return ctx.Err()
}

// call repeats a request until it succeeds, is refused, or has failed maxTries times.
func call[T any](ctx context.Context, patience time.Duration, request func(*try) (T, error)) (T, error) {
	for r := (retrier{patience: patience}); ; {
		t := r.begin(ctx)
		out, err := request(t)
		err = t.end(err)
		if err == nil {
			return out, nil
		}
		if err = r.pause(ctx, err); err != nil {
			return out, err
		}
	}
}

// errNotImplemented is the cause of a refusal by a server that does not know a request, or one of its headers.
var errNotImplemented = fmt.Errorf("%w: not implemented", store.ErrUnsuitable)

// refusal is an error that another try would get too.
type refusal struct {
	text  string
	cause error // of package store or fs; may be nil
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.cause }

// explain shortens an error of the SDK, and makes it a *refusal unless it is worth another try.
func explain(err error) error {
	op, ok := errors.AsType[*smithy.OperationError](err)
	if !ok {
		return err // of a body
	}
	response, sent := errors.AsType[*smithyhttp.ResponseError](op.Err)
	if unsigned := strings.HasPrefix(op.Err.Error(), "get identity: "); unsigned { // the SDK has no type for it
		return &refusal{"no AWS credentials: " + strings.TrimPrefix(op.Err.Error(), "get identity: "), fs.ErrPermission}
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted || !sent {
		return &refusal{op.Err.Error(), store.ErrUnsuitable}
	}
	if send, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok {
		return send.Err
	}
	status := response.HTTPStatusCode()
	api, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		return answerError(status, "", response.Err.Error())
	}
	return answerError(status, api.ErrorCode(), api.ErrorMessage())
}

// answerError classifies a server's answer, which may be a 200 with an error in its body.
func answerError(status int, code, message string) error {
	text := strings.TrimSuffix(fmt.Sprintf("%d %s: %.300s", status, cmp.Or(code, http.StatusText(status)), message), ": ")
	switch {
	case status == http.StatusInsufficientStorage, strings.Contains(code, "Quota"), strings.Contains(code, "StorageFull"):
		return &refusal{store.ErrFull.Error() + ": " + text, store.ErrFull}
	case code == "NoSuchKey", code == "NotFound":
		return &refusal{text, fs.ErrNotExist}
	case status == http.StatusPreconditionFailed, code == "PreconditionFailed":
		return &refusal{text, fs.ErrExist}
	case status == http.StatusUnauthorized, status == http.StatusForbidden, code == "AccessDenied":
		return &refusal{text, fs.ErrPermission}
	case status == http.StatusMovedPermanently, code == "AuthorizationHeaderMalformed":
		return &refusal{text + " (is AWS_REGION the bucket's region?)", store.ErrUnsuitable}
	case status == http.StatusNotImplemented, code == "NotImplemented":
		return &refusal{text, errNotImplemented}
	case code == "NoSuchBucket", code == "InvalidBucketName":
		return &refusal{text, store.ErrUnsuitable}
	case status < 300, status >= 500, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout, status == http.StatusConflict,
		code == "RequestTimeout", code == "BadDigest", code == "IncompleteBody", code == "ExpiredToken":
		return errors.New(text)
	}
	return &refusal{text: text}
}
