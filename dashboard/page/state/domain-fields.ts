import { addressOf, formatDomain } from '../../../lib/ingress/domain.ts';
import { formatRate } from '../../../lib/specification/ingress-fields.ts';
import { serviceFields } from '../../../lib/specification/service-fields.ts';
import { durationText, list, type ServiceField, sameText, value } from './service-field.ts';

const settings = serviceFields.ingress;

export const DOMAINS: readonly ServiceField[] = [
  list('Domains', 'domain', 'ingress.routes', {
    field: settings.domains,
    items: ({ ingress }) => ingress?.routes,
    text: formatDomain,
    nameOf: addressOf,
    example: 'shop.example.com:8080',
  }),
  list('Redirected domains', 'domain-redirect', 'ingress.redirects', {
    field: settings.redirects,
    items: ({ ingress }) => ingress?.redirects,
    text: sameText,
    nameOf: sameText,
    example: 'www.example.com',
  }),
  value('Plain HTTP', 'domain-http', 'ingress.plainHttp', {
    field: settings.plainHttp,
    text: ({ ingress }) => (ingress?.plainHttp === true ? 'true' : undefined),
    words: ['', 'true'],
    example: 'false',
    none: 'false',
  }),
  list('Users', 'domain-auth', 'ingress.users', {
    field: settings.users,
    items: ({ ingress }) =>
      ingress?.users?.map(({ name, passwordHash }) => ({ name, password: passwordHash })),
    text: ({ name, password }) => `${name}:${password}`,
    nameOf: ({ name }) => name,
    example: 'a line of htpasswd -nB',
  }),
  list('Allowed clients', 'domain-allow', 'ingress.allowed', {
    field: settings.allowed,
    items: ({ ingress }) => ingress?.allowed,
    text: sameText,
    nameOf: sameText,
    example: '10.0.0.0/8',
  }),
  value('Requests per client', 'domain-rate', 'ingress.rateLimit', {
    field: settings.rate,
    text: ({ ingress }) => (ingress?.rateLimit === undefined ? undefined : formatRate(ingress.rateLimit)),
    example: 'unlimited, or 100/s',
    none: '0',
  }),
  value('Sticky session cookie', 'domain-sticky', 'ingress.stickyCookie', {
    field: settings.sticky,
    text: ({ ingress }) => ingress?.stickyCookie,
    example: 'none',
    none: 'false',
  }),
  value('Response timeout', 'domain-timeout', 'ingress.responseTimeoutMs', {
    field: settings.timeout,
    text: ({ ingress }) => durationText(ingress?.responseTimeoutMs),
    example: '1m',
    none: '0',
  }),
  list('Response headers', 'domain-header', 'ingress.headers', {
    field: settings.headers,
    items: ({ ingress }) => ingress?.headers,
    text: ({ name, value: text }) => `${name}: ${text}`,
    nameOf: ({ name }) => name,
    example: 'X-Frame-Options: DENY',
  }),
];
