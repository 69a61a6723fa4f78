# The agent in an image without anything else. `make package` puts this file into target/package/image, with all it needs:
#
#   docker build --tag midge target/package/image
#   docker run --detach --name midge --network host --stop-timeout 45 --volume midge:/var/lib/midge \
#       --restart unless-stopped midge agent --bootstrap-members node-1,node-2,node-3
#   docker exec midge midge members
#
# Commands of --on-event, --join-cmd and so on need an image that has them. With a shell and curl:
#
#   FROM alpine
#   RUN apk add --no-cache curl
#   COPY --from=midge / /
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
