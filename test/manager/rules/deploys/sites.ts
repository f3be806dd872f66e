import { siteOf } from '../../../../lib/ingress/matches.ts';
import { servedRoutesOf } from '../../../../manager/rules/web/web-routes.ts';
import type { StoreView } from '../../../../manager/store/store.ts';

const user = (name: string, letter = 'a') => `${name}:{SHA}${letter.repeat(27)}=`;
export const [ANN, BOB, EVE, NEW_ANN] = [user('ann'), user('bob'), user('eve'), user('ann', 'b')];
export const at = (address: string, ...users: readonly string[]) =>
  [`${address}:80`, ...users].join(',auth=');
export const own = (...domains: readonly string[]) => ({ 'x-ingress': { domains } });
export const shared = (host: string, ...auth: readonly string[]) => ({
  'x-ingress': { domains: [at(host)], auth },
});

export function labelled(address: string, middleware: string, ...users: readonly string[]) {
  const [host, path] = address.split('/');
  const labels = [
    'traefik.enable=true',
    'traefik.http.services.web.loadbalancer.server.port=80',
    `traefik.http.routers.r.rule=Host(\`${host}\`)${path ? ` && PathPrefix(\`/${path}\`)` : ''}`,
    ...(users.length > 0 ? [`traefik.http.middlewares.${middleware}.basicauth.users=${users}`] : []),
    ...(middleware ? [`traefik.http.routers.r.middlewares=${middleware}`] : []),
  ];
  return { deploy: { labels } };
}

/** Returns the sites that nodes serve, apart from those of `app_api`, with those whom they admit. */
export function sitesIn(view: StoreView): readonly string[] {
  const lines = [...servedRoutesOf(view).values()]
    .flatMap(({ name, web }) => (name === 'app_api' ? [] : web.routes))
    .filter(({ target }) => target)
    .flatMap(({ matches, steps }) => {
      const admitted = steps.flatMap(
        ({ password, allow, login }) =>
          password?.users.map(({ name, passwordHash }) => (NEW_ANN.endsWith(passwordHash) ? 'new' : name)) ??
          allow?.blocks ??
          login?.path ??
          [],
      );
      return matches.map((match) => [siteOf(match), ...admitted].join(' '));
    });
  return [...new Set(lines)].sort();
}
