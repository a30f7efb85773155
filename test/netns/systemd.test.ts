/**
 * The systemd units, installed as described in `docs/get-started/machines.md` and run by a real systemd.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'
import { SystemdMachine } from './systemd-machine.ts'

const GATEWAY = 'hanse-mesh-gateway'
/** A capability set with only CAP_NET_BIND_SERVICE, as the kernel prints it. */
const ONLY_LOW_PORTS = '0000000000000400'

const page = new Page('docs/get-started/machines.md')
const programs = new Programs()
let machine: SystemdMachine

before(async () => {
  machine = await SystemdMachine.boot(['10.1.0.5/24', '198.51.100.1/24'], programs)
})
after(() => SystemdMachine.end(programs))

const follow = (beginning: string) => machine.run(`set -e\n${page.next('sh', beginning)}`)
const write = (path: string, text: string) => machine.run(`cat > ${path} <<'END OF FILE'\n${text}\nEND OF FILE`)
const mainPid = (unit: string) => machine.run(`systemctl show -P MainPID ${unit}`).trim()

/** Waits until the gateway is in the catalog. The gateway deregisters whenever it stops. */
const untilRegistered = (token = '') =>
  eventually('the gateway is registered', () => {
    assert.match(machine.run(`CONSUL_HTTP_TOKEN=${token} hanse catalog services`), /^mesh-gateway$/m)
  })

test("under systemd, a gateway runs unprivileged and sees none of the server's files except the CA certificate", async () => {
  follow('hanse tls ca create')
  write('/etc/hanse/server.json', page.next('json', '{\n  "datacenter": "dc1"'))
  page.next('sh', 'hanse validate')
  page.next('sh', 'hanse connect proxy')
  follow('cp /usr/local/lib')
  await untilRegistered()

  const pid = mainPid(GATEWAY)
  const status = machine.run(`cat /proc/${pid}/status`)
  assert.doesNotMatch(status, /^Uid:.*\b0\b/m)
  assert.deepEqual(
    [...status.matchAll(/^Cap(?:Eff|Bnd):\s*(\w+)/gm)].map(([, set]) => set),
    [ONLY_LOW_PORTS, ONLY_LOW_PORTS],
  )
  assert.equal(machine.run(`nsenter -t ${pid} -m ls /etc/hanse`), 'consul-agent-ca.pem\n')
})

test('the gateway listens on a port below 1024, and restarts when it is killed', async () => {
  machine.run(`sed -i s/:8443/:443/g /etc/hanse/mesh-gateway.env && systemctl restart ${GATEWAY}`)
  await untilRegistered()
  const killed = mainPid(GATEWAY)
  machine.run(`kill -9 ${killed}`)
  await eventually('a new process listens', () => {
    const pid = mainPid(GATEWAY)
    assert.ok(pid !== '0' && pid !== killed)
    assert.match(machine.run('ss -Hltnp sport = :443'), new RegExp(`198\\.51\\.100\\.1:443 .*pid=${pid},`))
  })
})

test("with ACLs, systemd passes the gateway's token as a credential, and the server can run as its own user", async () => {
  const token = randomUUID()
  const tokens = `tokens { initial_management = "${token}" }`
  write('/etc/hanse/acl.hcl', `acl { enabled = true default_policy = "deny" ${tokens} }`)
  machine.run(`umask 077 && echo ${token} > /etc/hanse/mesh-gateway.token && systemctl stop ${GATEWAY}`)
  follow('useradd')
  machine.run(`systemctl start ${GATEWAY}`)
  await untilRegistered(token)
  assert.equal(machine.run(`stat -c %U /proc/${mainPid('hanse')} /var/lib/hanse`), 'hanse\nhanse\n')
  machine.run('systemctl reload hanse')
  await eventually('the server has reloaded its configuration', () =>
    assert.match(machine.run('journalctl -u hanse'), /configuration reloaded/),
  )
  machine.run(`systemctl stop ${GATEWAY} hanse`)
  for (const unit of [GATEWAY, 'hanse']) assert.equal(machine.run(`systemctl show -P Result ${unit}`), 'success\n')
})
