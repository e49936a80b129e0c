# A manager. The steps are in manager/examples/recipes/docker.md.
ARG BASE=node:26-slim
FROM $BASE
WORKDIR /app
# Only these files, so that no key and no data directory gets into the image.
COPY package.json package-lock.json leastwise-*.tgz ready.mjs service.mjs ./
RUN npm ci --omit=dev --ignore-scripts && npm cache clean --force && mkdir -m 700 /data && chown 1000:1000 /data
ENV PATH=/app/node_modules/.bin:$PATH LEASTWISE_DATA=/data
USER 1000:1000
HEALTHCHECK --interval=10s CMD ["node", "ready.mjs"]
# A manager refuses to listen on 0.0.0.0. The host name resolves to the container's private address.
ENTRYPOINT ["sh", "-c", "ulimit -c 0 && exec leastwise manager --data /data --listen \"$(uname -n):4242\" \"$@\"", "sh"]
