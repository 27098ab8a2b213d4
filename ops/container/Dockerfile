# From the project's root: docker build -f ops/container/Dockerfile -t shardglass:0.7.0 .

# Both images need Node 26 or newer, and glibc.
ARG BUILD_IMAGE=node:26-trixie-slim
ARG BASE_IMAGE=node:26-trixie-slim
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
 && node dist/ops/container/write-image-files.js /opt/shardglass \
 && chmod -R a+rX /opt/shardglass

FROM ${BASE_IMAGE}
COPY --from=build /opt/shardglass /opt/shardglass
WORKDIR /opt/shardglass
# The native modules are loaded once here, so that a platform without their binaries fails the build.
# A new Docker volume takes the owner of its mount point.
RUN node -e "require('lmdb'); require('better-sqlite3')(':memory:')" \
 && ln -s "$PWD/ops/shardglass.sh" /usr/local/bin/shardglass \
 && ln -s "$PWD/dist/ops/shardctl.js" /usr/local/bin/shardctl \
 && ln -s "$PWD/ops/container/shardadmin.sh" /usr/local/bin/shardadmin \
 && install -d -o 10001 -g 10001 /data /secret
WORKDIR /data
USER 10001:10001
EXPOSE 4100 4200 4379 4400
ENTRYPOINT ["shardglass"]
CMD ["--help"]
