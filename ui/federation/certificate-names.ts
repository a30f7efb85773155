/**
 * Display names for certificates in the UI.
 */
import type { CertificateStatus } from '#client'

/**
 * A certificate's display name: the service for a leaf certificate, or the name of a server certificate. Empty for a CA
 * certificate, whose name only repeats the certificate's kind.
 */
export function certificateName({ Kind, Name }: Pick<CertificateStatus, 'Kind' | 'Name'>): string {
  if (Kind === 'leaf') return /^spiffe:\/\/.*\/svc\/(.+)$/.exec(Name)?.[1] ?? Name
  return ['server', 'https', 'grpc', 'wan', 'client', 'etcd client'].includes(Kind) ? Name : ''
}
