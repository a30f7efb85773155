/**
 * Tests the authorization and validation of members' trust reports, and how the primary evaluates them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { credentialHash, errorMessageOf } from '#base'
import {
  ACLToken,
  encode,
  FederationMember,
  MemberTrustReport,
  MemberTrustReportRequest,
  ServerTrustReport,
} from '#codec'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { memberNotReadyReason, type ServerGossipInfo } from './blocking-datacenters.ts'
import { memberReportOperation } from './record-operations.ts'

const member = (Datacenter: string, more: Partial<FederationMember> = {}) =>
  FederationMember.of({ Datacenter, ID: Datacenter, Status: 'active', JoinedBy: 'secret', ...more })
const reportOf = (Datacenter: string, ...servers: readonly string[]) =>
  MemberTrustReport.of({ Datacenter, Servers: servers.map((Name) => ServerTrustReport.of({ Name })) })

test('a member reports only for itself, with its certificate and its credential, within limits', async (context) => {
  const all = await federation(['dc1'], {
    operations: [memberReportOperation],
    acl: { enabled: true, defaultPolicy: 'deny' },
  })
  context.after(() => all.close())
  const { endpoints, state } = all.of('dc1')
  const invited = (name: string, Status = 'active') =>
    member(name, { Status, JoinedBy: 'invitation', CredentialHashes: [credentialHash(`of ${name}`)] })
  await state.write((tx) => {
    tx.putAclToken(ACLToken.of({ AccessorID: 'weak', SecretID: 'weak' }))
    const Members = [member('dc1'), invited('dc2'), invited('dc3'), invited('dc4', 'evicted')]
    tx.updateFederationTrust((trust) => ({ ...trust, Primary: 'dc1', Members }))
  })
  const send = (certificate: string, Member: string, Token: string, Report = reportOf(Member, 's')) => {
    const body = encode(MemberTrustReportRequest, MemberTrustReportRequest.of({ Member, Token, Report }))
    const isServerOf = (name: string | undefined) => name === undefined || name === certificate
    const caller = { remote: 'test', callerDatacenter: certificate, isServerOf }
    return endpoints.handle(memberReportOperation.name, body, caller).then(() => 'stored', errorMessageOf)
  }
  const many = Array.from({ length: 65 }, (_, index) => `s${index}`)
  assert.match(await send('dc3', 'dc2', 'of dc2'), /only servers of datacenter "dc2"/)
  assert.match(await send('dc3', '*', 'of dc3'), /only servers of datacenter/)
  assert.match(await send('dc2', 'dc2', 'of dc3'), /did not present its member credential/)
  assert.match(await send('dc4', 'dc4', 'of dc4'), /no longer a member/)
  assert.match(await send('dc5', 'dc5', 'weak'), /Permission denied/)
  assert.match(await send('dc2', 'dc2', 'of dc2', reportOf('dc3')), /only for itself/)
  assert.match(await send('dc2', 'dc2', 'of dc2', reportOf('dc2', ...many)), /more than 64 servers/)
  assert.match(await send('dc2', 'dc2', 'of dc2', reportOf('dc2', '\u001b[2J')), /control character/)
  const Proxies = { ...ServerTrustReport.of().Proxies, Unenforcing: ['\u001b[2J'] }
  const withSidecar = { ...reportOf('dc2'), Servers: [ServerTrustReport.of({ Proxies })] }
  assert.match(await send('dc2', 'dc2', 'of dc2', withSidecar), /control character/)
  assert.match(await send('dc2', 'dc2', 'of dc2', reportOf('dc2', 's'.repeat(300_000))), /exceeds/)
  assert.deepEqual(state.read((tx) => [tx.memberReports.all(), tx.federationTrust()?.Version]).value, [[], 1])
  assert.equal(await send('dc2', 'dc2', 'of dc2'), 'stored')
  assert.equal(state.read((tx) => tx.memberReports.get('dc2')?.Servers?.[0]?.Name).value, 's')
})

test('a report does not count for a server that it leaves out', () => {
  const server = (node: string, more = {}): ServerGossipInfo => ({
    node,
    status: 'alive',
    isHanse: true,
    tags: { ft_bl: '1' },
    ...more,
  })
  const reason = (report: MemberTrustReport | undefined, ...servers: readonly ServerGossipInfo[]) =>
    memberNotReadyReason(
      { trust: undefined, reportOf: () => report, serversOf: () => servers },
      member('dc2'),
      () => undefined,
    )
  const report = reportOf('dc2', 'a')
  assert.equal(reason(report, server('a')), undefined)
  assert.equal(reason(undefined, server('a')), 'it has not reported its status to the primary yet')
  assert.equal(reason(report, server('a'), server('b')), 'server "b" has not reported')
  assert.equal(reason({ ...report, Unreported: ['c'] }, server('a')), 'server "c" has not reported')
  assert.equal(reason(report, server('a', { tags: {} })), 'server "a" runs an unsupported release of Hanse')
  assert.equal(reason(report, server('a', { tags: {}, isHanse: false })), 'server "a" runs Consul')
})
