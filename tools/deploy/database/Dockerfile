# In the root of the repository: docker build -f tools/deploy/database/Dockerfile -t orrery .
FROM rust:1.95-bookworm AS build
WORKDIR /orrery
COPY . .
RUN cargo build --locked --profile fastest -p cli && strip target/fastest/orrery

# With a shell, for the start script of kubernetes.yaml.
FROM debian:bookworm-slim
RUN useradd --uid 10001 --user-group --no-create-home orrery && install -d -o orrery -g orrery /var/lib/orrery
COPY --from=build /orrery/target/fastest/orrery /usr/local/bin/orrery
USER 10001:10001
# Below the root of the volume, which another user may own.
ENV ORRERY_DATA=/var/lib/orrery/data
VOLUME /var/lib/orrery
EXPOSE 5433 7001 9187
ENTRYPOINT ["orrery"]
CMD ["serve"]
