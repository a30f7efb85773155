/**
 * A caller's sidecar passes a connection to an unknown address through. Two pods with real Envoys show that none of its
 * bytes leave the caller, unless the destination's port accepts plaintext.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { SIDECAR_PORTS, SYN_FILTER } from '#base'
import { POD_MANAGED_BY_META_VALUE } from '#mesh'
import { ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const [OUTSIDE, DB, WEB] = ['10.1.0.5', '10.1.0.6', '10.1.0.7']
const [DB_IPV6, WEB_IPV6] = ['fd00::6', 'fd00::7']
/** No sidecar knows this address, like that of a denied Service in a large mesh. The caller's kernel translates it. */
const CLUSTER_IP = '10.96.0.1'
const [DECLARED, UNDECLARED, OTHER, EXCLUDED] = [7001, 7002, 7003, 7004]
const API = `${OUTSIDE}:8500`
const APPLICATION = `for (const port of [${[DECLARED, UNDECLARED, OTHER, EXCLUDED]}])
  http.createServer((_, response) => response.end('served')).listen(port)`
/** Counts the packets that leave the caller with an HTTP request in plaintext, which follows a 32-byte TCP header. */
const NETWORK_RULES = `table inet network {
  counter plaintext {}
  counter resets {}
  chain kube_proxy { type nat hook output priority -50; ip daddr ${CLUSTER_IP} dnat ip to ${DB}; }
  chain wire { type filter hook postrouting priority 200; oifname "eth0" tcp dport 7000-7999 @th,256,32 0x47455420 counter name plaintext; }
  chain back { type filter hook input priority 0; iifname "eth0" tcp sport 7000-7999 tcp flags & rst == rst counter name resets; }
}
`
const programs = new Programs()
let outside: Machine
let db: Machine
let web: Machine

const put = (path: string, body: object) =>
  outside.run(`curl -sS --fail ${API}${path} -X PUT -d '${JSON.stringify(body)}'`)
const policy = (fields: object) => put('/v1/internal/namespace-policies', { Namespace: 'team', ...fields })

async function startSidecar(pod: Machine, name: string, Address: string): Promise<void> {
  await put('/v1/agent/service/register', {
    Kind: 'connect-proxy',
    Name: `${name}-proxy`,
    Address,
    Port: SIDECAR_PORTS.public,
    Meta: { 'k8s-namespace': 'team', 'managed-by': POD_MANAGED_BY_META_VALUE, 'pod-uid': name },
    Proxy: {
      DestinationServiceName: name,
      Mode: 'transparent',
      LocalServicePort: DECLARED,
      Config: { additional_proxy_ids: [], fixed_identity: true, dual_stack: true },
    },
  })
  const proxy = `-http-addr ${API} -proxy-id ${name}-proxy`
  assert.equal(
    await pod.run(
      `hanse connect redirect-traffic ${proxy} -proxy-uid root -ipv6 -syn-filter -exclude-inbound-port ${EXCLUDED}`,
    ),
    'Successfully applied traffic redirection rules\n',
  )
  await pod.start(
    `hanse connect envoy ${proxy} -grpc-addr ${OUTSIDE}:8502 -envoy-binary ${ENVOY} -- --concurrency 1 --use-dynamic-base-id`,
  )
  await eventually('Envoy is ready', () => pod.run('curl -sS --fail 127.0.0.1:19000/ready'))
}

/** Calls as the application of `web`. */
async function call(address: string, port: number): Promise<string> {
  const curl = `setpriv --reuid nobody curl -sg --max-time 10 http://${address}:${port}`
  const { output } = await web.try(`nft reset counters >/dev/null; ${curl}; nft list counters`)
  const counted = (name: string) => !new RegExp(`${name} {\\s+packets 0 `).test(output)
  const result = output.startsWith('served') ? 'served' : counted('resets') ? 'reset' : 'failed'
  return counted('plaintext') ? `${result} in plaintext` : result
}
const [REFUSED, ADMITTED] = ['reset', 'served in plaintext']
const becomes = (address: string, port: number, expected: string) =>
  eventually(`the call to port ${port} changes`, async () => assert.equal(await call(address, port), expected))

before(async () => {
  removeLeftBehind()
  makeNetwork()
  outside = await Machine.start('outside', [`${OUTSIDE}/24`], programs)
  db = await Machine.start('db', [`${DB}/24`, `${DB_IPV6}/64 nodad`], programs)
  web = await Machine.start('web', [`${WEB}/24`, `${WEB_IPV6}/64 nodad`], programs)
  await web.write('network.nft', NETWORK_RULES)
  await web.run(`nft -f network.nft && ip route add ${CLUSTER_IP} dev eth0`)
  await outside.start(`hanse agent -dev -client ${OUTSIDE}`)
  await db.start(`${process.execPath} -e "${APPLICATION}"`)
  await eventually('the CA is ready', async () =>
    assert.match(await outside.run(`curl -sS ${API}/v1/agent/connect/ca/roots`), /BEGIN CERTIFICATE/),
  )
  await put('/v1/config', { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })
  await Promise.all([startSidecar(db, 'team_db', DB), startSidecar(web, 'team_web', WEB)])
})

after(async () => {
  await programs.stop()
  removeNamespaces(['net', 'outside', 'db', 'web'])
})

test('no plaintext leaves the caller for a strict port, whichever address it dials', async () => {
  assert.equal(await call(CLUSTER_IP, DECLARED), REFUSED)
  assert.equal(await call(DB, UNDECLARED), REFUSED)
  assert.equal(await call(`[${DB_IPV6}]`, UNDECLARED), REFUSED)
  assert.equal(await call(DB, EXCLUDED), ADMITTED)
  await becomes(DB, DECLARED, 'served')
})

test('only the sidecar can turn the filter off', async () => {
  const address = `${SYN_FILTER.remove}.${SIDECAR_PORTS.public >> 8}.${SIDECAR_PORTS.public & 0xff}:${SYN_FILTER.port}`
  await db.try(`setpriv --reuid nobody curl -s ${address}`)
  assert.equal(await call(DB, UNDECLARED), REFUSED)
})

test('the traffic view lists the refused pod, and the refused client outside the mesh', async () => {
  await outside.try(`curl -s ${DB}:${OTHER}`)
  await eventually('both are recorded', async () => {
    const { OutsideCallers } = JSON.parse(await outside.run(`curl -sS ${API}/v1/internal/traffic`))
    assert.deepEqual(
      OutsideCallers.map(({ Service, Port, Caller, Address, Connections, IsRefused }: Record<string, unknown>) =>
        [Service, Port, Caller, Address, Connections, IsRefused].join(),
      ),
      [`team_db,${UNDECLARED},team_web,${WEB},2,true`, `team_db,${OTHER},,${OUTSIDE},1,true`],
    )
  })
})

test('a port exception and permissive mode open only their ports', async () => {
  await policy({ Exceptions: [{ Service: 'team_db', Port: UNDECLARED }] })
  await becomes(DB, UNDECLARED, ADMITTED)
  assert.equal(await call(CLUSTER_IP, DECLARED), REFUSED)
  await put('/v1/config', { Kind: 'service-defaults', Name: 'team_db', MutualTLSMode: 'permissive' })
  await becomes(CLUSTER_IP, DECLARED, ADMITTED)
  assert.equal(await call(DB, OTHER), REFUSED)
})

test('audit mode turns the filter off, and its end turns it on', async () => {
  await policy({ Audit: true })
  await becomes(DB, OTHER, ADMITTED)
  // The exception ended in the same update, so the filter did not wait for a lease to expire.
  assert.match(await db.run('nft list set inet hanse_syn_filter ports'), new RegExp(`${UNDECLARED} expires`))
  await policy({})
  await becomes(DB, OTHER, REFUSED)
})
