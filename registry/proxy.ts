import { isIP } from 'node:net';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { SkepError } from '../lib/errors.ts';
import { isListed, isLoopback } from './core/endpoints.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** undici sends the host of a proxy as the server name of TLS, where Node.js refuses an IP address. */
function tlsFor(proxy: URL) {
  const host = proxy.hostname.replace(/^\[|\]$/g, '');
  if (isIP(host) === 0) return {};
  return {
    servername: 'proxy',
    checkServerIdentity: (_name: string, certificate: PeerCertificate) =>
      checkServerIdentity(host, certificate),
  };
}

/**
 * Returns the options of undici's `EnvHttpProxyAgent` for requests to one host; undefined if they need no proxy. They
 * add what Docker knows and undici does not: address ranges in NO_PROXY, and a proxy without a scheme.
 */
export function proxyOptionsFor(url: URL, environment: Environment) {
  const read = (name: string) => environment[name.toLowerCase()] ?? environment[name] ?? '';
  const name = url.protocol === 'https:' && read('HTTPS_PROXY') !== '' ? 'HTTPS_PROXY' : 'HTTP_PROXY';
  const text = read(name);
  // `*.example.com` also covers the domain itself, which undici only does for `.example.com`.
  const noProxy = read('NO_PROXY').replaceAll('*.', '.');
  // A loopback address would refer to the proxy's own machine.
  if (text === '' || isLoopback(url.host) || isListed(url.host, noProxy.split(/[,\s]+/))) return undefined;
  const proxy = URL.parse(text.includes('://') ? text : `http://${text}`);
  if (proxy === null) {
    // The value may have a password.
    throw new SkepError('FAILED_PRECONDITION', `${name} is not the address of a proxy`, {
      help: 'set it to a URL such as http://proxy.example:3128, and restart the daemon',
    });
  }
  return {
    httpProxy: proxy.href,
    httpsProxy: proxy.href,
    noProxy,
    proxyTls: tlsFor(proxy),
    proxyTunnel: false,
  };
}
