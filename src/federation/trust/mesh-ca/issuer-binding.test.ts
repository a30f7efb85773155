/**
 * Tests which reports let the primary enforce the binding, release an issuer, and prune one.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { HOUR_MS } from '#base'
import { subjectKeyIdOf } from '#ca'
import {
  createCertificateAuthority,
  FederationMember,
  FederationTrust,
  MemberTrustReport,
  MeshIssuer,
  ProxyTrustReport,
  ServerTrustReport,
} from '#codec'
import { membersBlockingIssuerBinding, withIssuersReconciled } from './issuer-binding.ts'

const FACTS = { rootIds: ['root'], leafTtlMs: HOUR_MS, nowMs: Date.UTC(2027, 0, 1) }

function issuer(Subject: string, more: Partial<MeshIssuer> = {}): MeshIssuer {
  const { certPem: CertPEM } = createCertificateAuthority()
  return MeshIssuer.of({ Subject, CertPEM, RootID: 'root', NotAfter: '2028-01-01T00:00:00Z', Released: true, ...more })
}

const keyOf = ({ CertPEM }: MeshIssuer) => subjectKeyIdOf(new X509Certificate(CertPEM))
const [one, two, next] = [issuer('CN=dc1.1'), issuer('CN=dc2.1'), issuer('CN=dc2.2', { Released: false })]

function server(signing: MeshIssuer, proxies: Partial<ProxyTrustReport> = {}, more: Partial<ServerTrustReport> = {}) {
  const Proxies = ProxyTrustReport.of({
    Complete: true,
    TrustedRoots: ['root'],
    TrustedIssuers: [one, two, next].map(({ Subject }) => Subject),
    LeafAuthorityKeyIDs: [keyOf(signing)],
    ...proxies,
  })
  return ServerTrustReport.of({
    Name: 's',
    Version: 5,
    SigningSubject: signing.Subject,
    SigningKeyID: keyOf(signing),
    Proxies,
    ...more,
  })
}

/** @param servers - the one server of each member; a member without one runs Consul */
function viewOf(IssuerBinding: string, Issuers: MeshIssuer[], servers: Record<string, ServerTrustReport | undefined>) {
  const Members = Object.keys(servers).map((Datacenter) =>
    FederationMember.of({ Datacenter, Status: 'active', Issuers: { dc1: [one], dc2: Issuers }[Datacenter] ?? [] }),
  )
  return {
    trust: FederationTrust.of({ Version: 5, IssuerBinding, Members }),
    reportOf: (name: string) => servers[name] && MemberTrustReport.of({ Servers: [servers[name]] }),
    serversOf: (name: string) => [
      { node: 's', status: 'alive', isHanse: false, tags: { ft_bl: servers[name] ? '1' : '0' } } as const,
    ],
  }
}

const issuersOfDc2 = (view: ReturnType<typeof viewOf>, facts = FACTS) =>
  withIssuersReconciled(view, facts).Members?.[1]?.Issuers ?? []

test('the binding is enforced only when every server of every member is ready', () => {
  const notReady = [
    [undefined, /runs Consul/],
    [server(two, {}, { Version: 4 }), /current trust record/],
    [server(two, {}, { SigningKeyID: 'unnamed' }), /intermediate CA that is registered/],
    [server(two, { LeafAuthorityKeyIDs: [keyOf(one)] }), /a CA that is not registered/],
    [server(two, { Complete: false }), /proxies to connect/],
    [server(two, { TrustedIssuers: [], Unenforcing: ['web'] }), /earlier release \(web\)/],
  ] as const
  for (const [dc2, reason] of notReady) {
    const view = viewOf('preparing', [two], { dc1: server(one), dc2 })
    assert.match(membersBlockingIssuerBinding(view)[0]?.Reason ?? '', reason)
    assert.equal(withIssuersReconciled(view, FACTS), view.trust)
  }
  const ready = viewOf('preparing', [two], { dc1: server(one), dc2: server(two) })
  assert.equal(withIssuersReconciled(ready, FACTS).IssuerBinding, 'enforced')
})

test('an issuer is released when the proxies of all reporting members trust it and its root', () => {
  const isReleased = (proxies: Partial<ProxyTrustReport>) =>
    issuersOfDc2(viewOf('enforced', [two, next], { dc1: server(one, proxies), dc2: server(two), dc3: undefined }))[1]
      ?.Released
  assert.deepEqual([{ TrustedIssuers: [two.Subject] }, { TrustedRoots: [] }, {}].map(isReleased), [false, false, true])
})

test('an unsupported release of Hanse holds an issuer back, unlike Consul', () => {
  const view = viewOf('enforced', [two, next], { dc1: server(one), dc2: server(two), dc3: undefined })
  const serversOf = (name: string) => view.serversOf(name).map((each) => ({ ...each, isHanse: true }))
  assert.equal(withIssuersReconciled({ ...view, serversOf }, FACTS), view.trust)
})

test('a replaced issuer is pruned after twice the leaf TTL, unless a leaf still needs it', () => {
  const withLeaves = (issuers: MeshIssuer[], ...leaves: MeshIssuer[]) =>
    viewOf('enforced', issuers, { dc1: server(one), dc2: server(next, { LeafAuthorityKeyIDs: leaves.map(keyOf) }) })
  const marked = [...issuersOfDc2(withLeaves([two, next], next))]
  const after = (hours: number) => ({ ...FACTS, nowMs: FACTS.nowMs + hours * HOUR_MS })
  assert.equal(issuersOfDc2(withLeaves(marked, next), after(1)).length, 2)
  assert.equal(issuersOfDc2(withLeaves(marked, two, next), after(2)).length, 2)
  assert.deepEqual(issuersOfDc2(withLeaves(marked, next), after(2)), [marked[1]])
  assert.deepEqual(issuersOfDc2(withLeaves(marked, next), after(9_000)), [], 'both have expired')
})
