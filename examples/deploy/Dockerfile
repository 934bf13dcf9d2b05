# Build it in a folder with worker.mjs, after npm install ./zmqnet-VERSION.tgz there.
# The image has no invitation: mount one, and name its file in ZMQNET_INVITE.
# Not tested with a Docker daemon. A test applies its steps as plain commands, and starts the result.
FROM node:22-slim
WORKDIR /app
# COPY keeps the mode of a file. After umask 077, only root could read it, so each copy gets a chmod.
COPY package.json package-lock.json zmqnet-*.tgz ./
RUN npm ci --omit=dev && chmod -R a+rX .
COPY worker.mjs ./
RUN chmod a+r worker.mjs
# Mount a volume here. A new volume of Docker gets the owner of this folder.
RUN install -d -o node -g node /var/lib/zmqnet
ENV ZMQNET_STATE_DIR=/var/lib/zmqnet
USER node
EXPOSE 7001 9464
HEALTHCHECK --interval=10s --timeout=3s --start-period=10s \
  CMD ["node", "-e", "fetch('http://127.0.0.1:9464/livez').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))"]
# node is the first process and gets SIGTERM itself. A shell or npm in between would not pass it on.
CMD ["node", "worker.mjs"]
