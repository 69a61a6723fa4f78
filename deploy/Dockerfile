# The agent in an image without anything else. `make package` puts this file into target/package/image, with all it needs:
#
#   docker build --tag localhost/midge target/package/image
#   (umask 077; echo "MIDGE_KEY=$(docker run --rm localhost/midge keygen)" >key.env)      # once, for all machines
#   docker run --detach --name midge --network host --stop-timeout 45 --volume midge:/var/lib/midge --env-file key.env \
#       --restart unless-stopped localhost/midge agent --bootstrap-members node-1,node-2,node-3
#   docker exec midge midge members
#
# Commands of --on-event, --join-cmd and so on need an image that has them. Build this one as localhost/midge:curl:
#
#   FROM alpine
#   RUN apk add --no-cache curl
#   COPY --from=localhost/midge / /
#   ENV MIDGE_STATE_DIR=/var/lib/midge
#   USER 65534:65534
#   ENTRYPOINT ["midge"]
#   CMD ["agent"]
FROM scratch
COPY root /
ENV PATH=/usr/bin:/bin MIDGE_STATE_DIR=/var/lib/midge
# Any other user works as well: all may write to /run/midge and /var/lib/midge.
USER 65534:65534
EXPOSE 6434/udp
ENTRYPOINT ["midge"]
CMD ["agent"]
