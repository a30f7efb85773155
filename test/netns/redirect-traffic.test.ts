/**
 * Tests which traffic `hanse connect redirect-traffic` redirects, with nftables and iptables, on a host with a
 * neighbour.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { HANSE, Programs } from '../support/programs.ts'
import { addNamespace, inside, ip, name, removeLeftBehind, removeNamespaces } from './namespaces.ts'

const [OWN, NEIGHBOUR] = ['10.9.0.1', '10.9.0.2']
const [OWN_IPV6, NEIGHBOUR_IPV6] = ['fd00::1', 'fd00::2']
const [SIDECAR, ADMINISTRATOR, ANYONE] = ['5995', '5996', '1000']
const PROGRAM = join(import.meta.dirname, 'port-program.ts')
const FILTERS = {
  nftables: ['nft'],
  iptables: ['iptables', 'iptables-restore', 'ip6tables', 'ip6tables-restore'],
} as const
const programs = new Programs()
const folder = mkdtempSync(join(tmpdir(), 'hanse-filters-'))

const serve = (place: string, ...ports: readonly string[]) =>
  programs.start(place, ['ip', 'netns', 'exec', name(place), process.execPath, PROGRAM, 'serve', place, ...ports])
const ask = (place: string, protocol: string, host: string, port: number, user = ANYONE) =>
  inside(place, ['timeout', '10', process.execPath, PROGRAM, 'ask', protocol, host, String(port), user])

before(async () => {
  removeLeftBehind()
  for (const place of ['here', 'next', 'apart']) addNamespace(place)
  ip('here', `link add eth0 type veth peer name eth0 netns ${name('next')}`, `addr add ${OWN}/24 dev eth0`)
  ip('next', `addr add ${NEIGHBOUR}/24 dev eth0`, 'link set eth0 up')
  ip('next', `addr add ${NEIGHBOUR_IPV6}/64 dev eth0 nodad`)
  ip('here', `addr add ${OWN_IPV6}/64 dev eth0 nodad`, 'link set eth0 up', 'link set lo up')
  serve('here', '15001', '20000', '8080', '9102', '8600')
  serve('next', '80', '443', '53')
  await eventually('the neighbour responds', () => assert.equal(ask('here', 'tcp', NEIGHBOUR, 80), 'next:80'))
  await eventually('this machine responds', () => assert.equal(ask('next', 'tcp', OWN, 8080), 'here:8080'))
})
after(async () => {
  await programs.stop()
  removeNamespaces(['here', 'next', 'apart'])
  rmSync(folder, { recursive: true })
})

/** Opens a connection before any rules exist, on which the neighbour sends first. */
async function connection() {
  const run = (place: string, ...words: readonly string[]) =>
    programs.start(place, ['ip', 'netns', 'exec', name(place), process.execPath, PROGRAM, ...words])
  const holder = run('next', 'hold', '7000')
  await holder.says('holding')
  const waiter = run('here', 'wait', NEIGHBOUR, '7000')
  await waiter.says('connected')
  return { holder, waiter }
}

function removeRules(filter: keyof typeof FILTERS): void {
  if (filter === 'nftables') inside('here', ['nft', 'flush', 'ruleset'])
  else for (const program of ['iptables', 'ip6tables']) inside('here', [program, '-t', 'nat', '-F'])
}

/** Runs the command from a third namespace, with only one packet filter in PATH. */
const redirect = (filter: keyof typeof FILTERS, ...words: readonly string[]) =>
  redirectWithout(undefined, filter, words)

/** @param unsupported - a pattern of rules that the filter rejects, as on a kernel that lacks a module */
async function redirectWithout(
  unsupported: string | undefined,
  filter: keyof typeof FILTERS,
  words: readonly string[],
) {
  const path = mkdtempSync(join(folder, filter))
  for (const program of ['nsenter', ...FILTERS[filter]]) {
    const [found = ''] = inside('apart', ['sh', '-c', `command -v ${program}`]).split('\n')
    const failing = `#!/bin/sh
rules=$(cat)
if echo "$rules" | tr '\\n' ' ' | grep -qE '${unsupported}'; then echo 'not supported'; exit 1; fi
echo "$rules" | ${found} "$@"
`
    const fails = unsupported !== undefined && ['nft', 'ip6tables-restore'].includes(program)
    if (fails) writeFileSync(join(path, program), failing, { mode: 0o755 })
    else symlinkSync(found, join(path, program))
  }
  const command = ['connect', 'redirect-traffic', '-netns', `/run/netns/${name('here')}`, ...words]
  const run = programs.start('redirect', ['ip', 'netns', 'exec', name('apart'), HANSE, ...command], {
    env: { PATH: `${path}:/usr/bin:/bin` },
  })
  const { code } = await run.ended
  return { code, output: run.output }
}

for (const filter of ['nftables', 'iptables'] as const) {
  test(`with ${filter}, connections are redirected to the sidecar unless they are excluded`, async () => {
    const own = ['-proxy-uid', SIDECAR, '-proxy-inbound-port', '20000']
    const left = ['-exclude-uid', ADMINISTRATOR, '-exclude-inbound-port', '9102', '-exclude-outbound-port', '443']
    const dns = ['-consul-dns-ip', '127.0.0.1', '-consul-dns-port', '8600']
    const { holder, waiter } = await connection()
    assert.deepEqual(await redirect(filter, ...own, '-exclude-outbound-cidr', '10.9.0.0/24'), {
      code: 0,
      output: 'Successfully applied traffic redirection rules\n',
    })
    holder.write('\n')
    await waiter.says('at last')
    await Promise.all([holder.stop(), waiter.stop()])
    assert.equal(ask('here', 'tcp', NEIGHBOUR, 80), 'next:80', 'an excluded CIDR')
    assert.equal((await redirect(filter, ...own, ...left, ...dns)).code, 0, 'the rules are replaced')
    assert.equal(ask('here', 'tcp', NEIGHBOUR, 80), 'here:15001')
    assert.equal(ask('here', 'tcp', NEIGHBOUR, 443), 'next:443')
    assert.equal(ask('here', 'tcp', NEIGHBOUR, 80, SIDECAR), 'next:80')
    assert.equal(ask('here', 'tcp', NEIGHBOUR, 80, ADMINISTRATOR), 'next:80')
    assert.equal(ask('here', 'tcp', '127.0.0.1', 8080), 'here:8080')
    assert.equal(ask('here', 'udp', NEIGHBOUR, 53), 'here:8600')
    assert.equal(ask('here', 'udp', NEIGHBOUR, 53, SIDECAR), 'next:53')
    assert.equal(ask('next', 'tcp', OWN, 8080), 'here:20000')
    assert.equal(ask('next', 'tcp', OWN, 9102), 'here:9102')
    removeRules(filter)
    assert.equal(ask('here', 'tcp', NEIGHBOUR, 80), 'next:80')
  })
}

const WITH_IPV6 = ['-proxy-uid', SIDECAR, '-proxy-inbound-port', '20000', '-exclude-inbound-port', '9102']
const WITHOUT_IPV6_NAT = { nftables: 'table ip6 hanse_redirect . +chain outbound . +type nat', iptables: '^.nat' }

for (const filter of ['nftables', 'iptables'] as const) {
  test(`with ${filter}, IPv6 is redirected too, and blocked if the kernel cannot redirect it`, async () => {
    const outbound = (user = ANYONE) => ask('here', 'tcp', NEIGHBOUR_IPV6, 80, user)
    const inbound = (port = 8080) => ask('next', 'tcp', OWN_IPV6, port)
    const exempt = () => [outbound(SIDECAR), inbound(9102), ask('here', 'tcp', '::1', 8080)]
    const direct = ['next:80', 'here:9102', 'here:8080']
    assert.equal((await redirect(filter, ...WITH_IPV6)).code, 0)
    assert.deepEqual([outbound(), inbound(), ...exempt()], ['here:15001', 'here:20000', ...direct])
    assert.equal((await redirect(filter, ...WITH_IPV6, '-exclude-outbound-cidr', 'fd00::/64,10.8.0.0/16')).code, 0)
    assert.deepEqual([outbound(), ask('here', 'tcp', NEIGHBOUR, 80)], ['next:80', 'here:15001'])
    removeRules(filter)

    const blocked = await redirectWithout(WITHOUT_IPV6_NAT[filter], filter, WITH_IPV6)
    assert.equal(blocked.code, 0, blocked.output)
    assert.match(blocked.output, /TCP over IPv6 is blocked/)
    assert.throws(outbound, /ECONNREFUSED/)
    assert.throws(inbound, /ECONNREFUSED/)
    assert.deepEqual([...exempt(), ask('here', 'tcp', NEIGHBOUR, 80)], [...direct, 'here:15001'])
    assert.equal((await redirect(filter, ...WITH_IPV6, '-ipv6=false')).code, 0)
    assert.deepEqual([outbound(), inbound()], ['here:15001', 'here:20000'])
    removeRules(filter)
  })
}

test('a kernel that cannot filter IPv6 is an error only where there is an IPv6 address', async () => {
  for (const [filter, unsupported] of [
    ['iptables', '.'],
    ['nftables', 'table ip6'],
  ] as const) {
    const open = await redirectWithout(unsupported, filter, WITH_IPV6)
    assert.equal(open.code, 1)
    assert.match(open.output, /IPv4 is redirected, but IPv6 bypasses the sidecar .*not supported/)
    assert.equal(ask('next', 'tcp', OWN, 8080), 'here:20000')
    removeRules(filter)
  }
  ip('here', 'link set eth0 addrgenmode none')
  inside('here', ['ip', '-6', 'addr', 'flush', 'dev', 'eth0'])
  assert.equal((await redirectWithout('table ip6', 'nftables', WITH_IPV6)).code, 0)
  assert.equal(ask('here', 'tcp', NEIGHBOUR, 80), 'here:15001')
})

test('the error names the missing flag', async () => {
  const { code, output } = await redirect('nftables', '-proxy-uid', SIDECAR)
  assert.equal(code, 1)
  assert.match(output, /either -proxy-id or -proxy-inbound-port is required/)
})
