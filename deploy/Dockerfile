# From the repository's root: docker build -f deploy/Dockerfile -t tidemark .
# With --build-arg BASE=hooks, the image also has a shell, ssh and the route hook for HAProxy.
ARG BASE=scratch

FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY Makefile VERSION ./
COPY tools/licenses tools/*.mk tools/
COPY cmd cmd
COPY internal internal
ARG VERSION
RUN make build ${VERSION:+VERSION=$VERSION} && tools/licenses > THIRD-PARTY-LICENSES && mkdir /empty

FROM debian:stable-slim AS hooks
# ssh does not run under an id without a user.
RUN apt-get update && apt-get install -y --no-install-recommends openssh-client && rm -rf /var/lib/apt/lists \
  && useradd --uid 65532 --no-log-init --home-dir /var/lib/tidemark tidemark \
  && install -d -o 65532 /var/lib/tidemark-archive
COPY deploy/haproxy/ssh-hook /usr/share/tidemark/haproxy/

FROM ${BASE}
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /src/bin/tidemark /usr/bin/tidemark
COPY --from=build /src/THIRD-PARTY-LICENSES /usr/share/doc/tidemark/
COPY LICENSE /usr/share/doc/tidemark/
COPY --from=build --chown=65532:65532 /empty /var/lib/tidemark
COPY --from=build --chown=65532:65532 /empty /tmp
USER 65532:65532
VOLUME /var/lib/tidemark
EXPOSE 9092 9644
# Mount a token here, with owner 65532 and mode 0400. The node does not start without it.
ENV TIDEMARK_TOKEN_FILE=/run/secrets/admin.token
ENTRYPOINT ["/usr/bin/tidemark"]
CMD ["serve", "--data-dir=/var/lib/tidemark/data", "--listen=0.0.0.0:9092", "--http=0.0.0.0:9644", "--set=http.token.file=/run/secrets/admin.token"]
