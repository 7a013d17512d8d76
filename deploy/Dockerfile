# A static binary in an image with nothing else, as a user that is not root.
#   docker build -f deploy/Dockerfile -t ringcore:local .
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags=-s -o /ringcore ./cmd/ringcore && mkdir /data

FROM gcr.io/distroless/static-debian12:nonroot
COPY --from=build /ringcore /usr/bin/ringcore
COPY --from=build --chown=nonroot:nonroot /data /data
COPY --from=build --chown=nonroot:nonroot /data /certs
VOLUME /data
# nodes and clients, gossip (TCP and UDP), HTTP, Redis protocol
EXPOSE 7400 7401/tcp 7401/udp 7402 7403
ENV RINGCORE_DATA_DIR=/data RINGCORE_ADDR=0.0.0.0:7400
# Mount certificates at /certs and set RINGCORE_CERTS_DIR=/certs; without them the node refuses to start.
ENTRYPOINT ["/usr/bin/ringcore"]
CMD ["start"]
