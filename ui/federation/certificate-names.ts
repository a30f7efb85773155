/**
 * Display names for certificates in the UI.
 */
import type { CertificateStatus } from '#client'

/** A leaf's service, or a server certificate's name; empty for CA certificates, whose names only repeat their kind. */
export function certificateName({ Kind, Name }: Pick<CertificateStatus, 'Kind' | 'Name'>): string {
  if (Kind === 'leaf') return /^spiffe:\/\/.*\/svc\/(.+)$/.exec(Name)?.[1] ?? Name
  return ['server', 'https', 'grpc'].includes(Kind) ? Name : ''
}
