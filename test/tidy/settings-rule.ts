import { fieldNameOf, WEB_REQUESTS } from '../../lib/settings/web-requests.ts';
import { isUnder, PRODUCT_FOLDERS, type Rule } from './rule.ts';

const MAX_FILES = 5;

/** These know the routes that nodes get, whose fields have the same names as settings. */
const OF_ROUTES = [
  'agent/',
  'lib/ingress/route-table.ts',
  'lib/ingress/traefik-middlewares.ts',
  'lib/ingress/traefik-routers.ts',
];

/** Finds further tables of the settings for web requests. A name of one word, such as `users`, is too common to count. */
export const settingSpreadRule: Rule = (files) => {
  const sources = files.filter(
    ({ path, code }) => code.length > 0 && isUnder(path, PRODUCT_FOLDERS) && !isUnder(path, OF_ROUTES),
  );
  const names = WEB_REQUESTS.map(fieldNameOf).filter((name) => /[A-Z]/.test(name));
  return names.flatMap((name) => {
    const word = new RegExp(`\\b${name}\\b`);
    const paths = sources.filter(({ text }) => word.test(text)).map(({ path }) => path);
    return paths.length <= MAX_FILES
      ? []
      : `${paths.join(', ')}: more than ${MAX_FILES} files know ${name}; use its row`;
  });
};
