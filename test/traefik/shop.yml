services:
  shop:
    image: shop
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.services.shop.loadbalancer.server.port=8080
        - traefik.http.routers.shop.rule=Host(`shop.example`)
        - traefik.http.routers.shop.entrypoints=web
        - traefik.http.routers.api.rule=Host(`shop.example`) && PathPrefix(`/api`)
        - traefik.http.routers.api.entrypoints=web
        - traefik.http.routers.api.middlewares=strip
        - traefik.http.middlewares.strip.stripprefix.prefixes=/api
