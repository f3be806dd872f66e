import { X509Certificate } from 'node:crypto';
import type { SiteCertificate } from '../../../lib/domain/objects.ts';
import { newId } from '../../../lib/identifiers.ts';
import type { Seams } from '../../../lib/seams.ts';
import type { CertificateSummary } from '../../../proto/messages.ts';
import type { Handlers } from '../../../proto/rpc.ts';
import type { controlMethods } from '../../../proto/services.ts';
import { commit } from '../../api/control-api.ts';
import { commonNameOf, readUploadedCertificate } from '../../ca/sites/uploaded-certificate.ts';
import { findCertificate } from '../../rules/find.ts';
import {
  addCertificateRule,
  nameOfCertificate,
  overlapWarnings,
  removeCertificateRule,
  renewCertificateRule,
  showCertificate,
} from '../../rules/web/certificate-rules.ts';
import type { Store } from '../../store/store.ts';

export type CertificateControl = ReturnType<typeof certificateControl>;

function issuerOf({ chainPem }: SiteCertificate): string {
  return chainPem === '' ? '' : commonNameOf(new X509Certificate(chainPem).issuer);
}

/** Returns the control API handlers for site certificates. Responses never contain private keys. */
export function certificateControl({ store, clock, random, log }: Seams & { readonly store: Store }) {
  const context = () => ({ nowMs: clock.nowMs(), newId: () => newId(random) });
  const summarize = (certificate: SiteCertificate): CertificateSummary => {
    const stored = store.view().certificates.get(certificate.id) ?? certificate;
    return showCertificate(store.view(), stored, clock.nowMs(), issuerOf(stored));
  };
  return {
    listCertificates: async () => ({
      certificates: [...store.view().certificates.values()]
        .map(summarize)
        .sort((left, right) => (left.name < right.name ? -1 : 1)),
    }),
    async getCertificate({ reference }) {
      const certificate = findCertificate(store.view(), reference);
      return { ...summarize(certificate), chainPem: certificate.chainPem };
    },
    async addCertificate({ name, certificates, key }) {
      const { certificate: uploaded, warnings } = readUploadedCertificate(certificates, key, clock.nowMs());
      const { certificate, created } = await commit(store, (view) =>
        addCertificateRule(view, context(), name, uploaded),
      );
      log('info', 'Stored a user-provided certificate.', { name, created });
      const overlaps = overlapWarnings(store.view(), certificate);
      return { certificate: summarize(certificate), warnings: [...warnings, ...overlaps], created };
    },
    async removeCertificate({ reference }) {
      const certificate = await commit(store, (view) => removeCertificateRule(view, reference));
      log('info', 'Removed a certificate.', { name: nameOfCertificate(certificate) });
      return {};
    },
    renewCertificate: async ({ reference }) =>
      summarize(await commit(store, (view) => renewCertificateRule(view, context(), reference))),
  } satisfies Partial<Handlers<typeof controlMethods>>;
}
