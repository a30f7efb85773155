/**
 * Test fixture: the CAs of a federation that has a trust record. The test simulates the members' reports, and releases
 * issuers.
 */
import { X509Certificate } from 'node:crypto'
import { createCertificateRequest, FederationMember, FederationTrust } from '#codec'
import type { DatacenterTrustStatus } from '../authority.ts'
import { datacenterIssuers } from '../issuers.ts'
import { trustDomainForClusterId } from '../names.ts'
import type { RootRotationRequest } from '../primary-staging.ts'
import { Authorities, makeKey } from './fixture.ts'

export class BoundAuthorities extends Authorities {
  trusting: ReturnType<DatacenterTrustStatus['trustOf']> = 'some'
  using: ReturnType<DatacenterTrustStatus['useOf']> = 'no'

  /** @param others - further members, which have no CA in the fixture */
  constructor(IssuerBinding: string, others: readonly string[] = []) {
    super(['dc2'])
    const Members = ['dc1', 'dc2', ...others].map((Datacenter) => FederationMember.of({ Datacenter, Status: 'active' }))
    this.federation = {
      trust: FederationTrust.of({ Primary: 'dc1', Members, IssuerBinding }),
      members: {
        trustOf: () => this.trusting,
        useOf: () => this.using,
        keyIdsInUse: () => [],
        registered: (trust) => trust,
      },
    }
    this.start()
    this.settle()
  }

  /** Runs all due background work in every CA. */
  settle(): void {
    for (let round = 0; round < 5; round++) {
      this.inPrimary({ kind: 'tick' })
      this.deliverRoots('dc2')
      this.inSecondary('dc2', { kind: 'tick' })
    }
  }

  rotate(step: RootRotationRequest['step'], id = 'r1', compromised = false): void {
    this.inPrimary({ kind: 'rotation', rotation: { step, id, compromised } })
    this.settle()
  }

  releaseIssuers(): void {
    this.changeTrust((trust) => ({
      ...trust,
      Members: (trust.Members ?? []).map((member) => ({
        ...member,
        Issuers: (member.Issuers ?? []).map((issuer) => ({ ...issuer, Released: true })),
      })),
    }))
    this.settle()
  }

  /** Returns the issuer of a new leaf. */
  signer(name: string): string {
    return new X509Certificate(this.leaf(name, 'web').certificate.CertPEM).issuer ?? ''
  }

  subjects(name: string): string[] {
    return datacenterIssuers(this.federation.trust, name).map(({ Subject }) => Subject)
  }

  /** Requests an intermediate as a server of this datacenter. @returns the intermediate's subject */
  request(datacenter: string | undefined, acceptsName = true): string {
    const uris = [`spiffe://${trustDomainForClusterId(this.primary.clusterId)}`]
    const csr = createCertificateRequest({ key: makeKey({ type: 'ec', bits: 256 }), uris, authority: true })
    return new X509Certificate(this.intermediate(csr, { datacenter, acceptsName })).subject ?? ''
  }
}
