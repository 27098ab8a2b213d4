# From the project's root: docker build -f ops/container/Dockerfile -t shardglass:0.7.0 .

# A Debian with an official binary of Node 26 or newer, which goes into the image.
ARG BUILD_IMAGE=node:26-trixie-slim
# It needs no more than the archive does (docs/operate/install.md#platforms).
ARG BASE_IMAGE=debian:trixie-slim
# For a build without a network: an image that has /source/node_modules.
ARG DEPENDENCIES=dependencies

FROM ${BUILD_IMAGE} AS dependencies
WORKDIR /source
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts

FROM ${DEPENDENCIES} AS build
WORKDIR /source
COPY . .
# The commit that --version prints.
ARG COMMIT=
RUN sh ops/build.sh \
 && { [ -z "$COMMIT" ] || echo "$COMMIT" >dist/commit; } \
 && node dist/ops/container/write-image-files.js /opt/shardglass

FROM ${BASE_IMAGE}
COPY --from=build /opt/shardglass /opt/shardglass
# `node` is on the PATH for health checks.
ENV LD_LIBRARY_PATH=/opt/shardglass/runtime/lib
WORKDIR /opt/shardglass
# The native modules are loaded once here, so that a base on which they do not run fails the build.
# A new Docker volume takes the owner of its mount point.
RUN ln -sf "$PWD"/bin/* "$PWD/runtime/node" /usr/local/bin/ \
 && node -e "require('lmdb'); require('better-sqlite3')(':memory:')" \
 && install -d -o 10001 -g 10001 /data /secret
WORKDIR /data
USER 10001:10001
EXPOSE 4100 4200 4379 4400
ENTRYPOINT ["shardglass"]
CMD ["--help"]
