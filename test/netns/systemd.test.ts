/**
 * The systemd units, installed as described in the manual and run by a real systemd.
 */

import assert from 'node:assert/strict'
import { copyFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Programs } from '../support/programs.ts'
import { SystemdMachine } from './systemd-machine.ts'

const GATEWAY = 'hanse-mesh-gateway'
/** A capability set with only CAP_NET_BIND_SERVICE, as the kernel prints it. */
const ONLY_LOW_PORTS = '0000000000000400'

const setup = new Page('docs/guides/machines.md')
const page = new Page('docs/guides/systemd.md')
const programs = new Programs()
let machine: SystemdMachine

before(async () => {
  machine = await SystemdMachine.boot(['10.1.0.5/24', '10.1.0.11/24', '198.51.100.1/24'], programs)
})
after(() => SystemdMachine.end(programs))

/** Each command has a new shell, so each needs the variable. */
const asManager = (command: string) => `export CONSUL_HTTP_TOKEN_FILE=/etc/hanse/management.token\n${command}`
const write = (path: string, text: string) => machine.run(`cat > ${path} <<'END OF FILE'\n${text}\nEND OF FILE`)
const mainPid = (unit: string) => machine.run(`systemctl show -P MainPID ${unit}`).trim()

/** Waits until the gateway is in the catalog. The gateway deregisters whenever it stops. */
const untilRegistered = () =>
  eventually('the gateway is registered', () => {
    assert.match(machine.run('hanse catalog services -token-file /etc/hanse/management.token'), /^mesh-gateway$/m)
  })

test("under systemd, a gateway runs unprivileged and sees none of the server's files except the CA certificate", async () => {
  await setup.run('init', machine)
  await page.run('server', machine)
  await eventually('the server is ready', () => machine.run(asManager('hanse acl token read -self')))
  await setup.run('gateway-token', machine, { change: asManager })
  await page.run('gateway', machine)
  await page.until('check', machine)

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

test('with the drop-in, the gateway runs Envoy and a tunnel agent, and both return after either has ended', async () => {
  copyFileSync(ENVOY, machine.hostPath('/usr/local/bin/envoy'))
  write('/etc/hanse/grpc.hcl', 'ports { grpc = 8502 }')
  machine.run(`systemctl stop ${GATEWAY} && systemctl restart hanse`)
  machine.run(`sed -i 's/"$/ -accept-tunnels -tunnel-ready-bind 127.0.0.1:20751"/' /etc/hanse/mesh-gateway.env`)
  await new Page('docs/reference/tunnels.md').run('drop-in', machine)
  const envoyOtherThan = async (ended: string) => {
    let pid = ended
    await eventually('Envoy and the agent are ready', () => {
      pid = /"envoy",pid=(\d+)/.exec(machine.run('ss -Hltnp sport = :443'))?.[1] ?? ended
      assert.notEqual(pid, ended, machine.run(`journalctl -n 20 -u ${GATEWAY}`))
      machine.run('curl -sf --noproxy "*" 127.0.0.1:20751/ready')
    })
    return pid
  }
  const first = await envoyOtherThan('')
  machine.run(`kill ${first}`)
  const second = await envoyOtherThan(first)
  machine.run(`kill -9 ${mainPid(GATEWAY)}`)
  await envoyOtherThan(second)
  assert.equal(machine.run(`systemctl stop ${GATEWAY}; systemctl show -P Result ${GATEWAY}`), 'success\n')
  machine.run(`sed -i 's/ -accept-tunnels.*/"/' /etc/hanse/mesh-gateway.env`)
  machine.run(`rm -r /etc/hanse/grpc.hcl /etc/systemd/system/${GATEWAY}.service.d && systemctl daemon-reload`)
})

test('the server can run as its own user', async () => {
  machine.run(`systemctl stop ${GATEWAY}`)
  await new Page('docs/reference/machines.md').run('own-user', machine)
  machine.run(`systemctl start ${GATEWAY}`)
  await untilRegistered()
  assert.equal(machine.run(`stat -c %U /proc/${mainPid('hanse')} /var/lib/hanse`), 'hanse\nhanse\n')
  machine.run('systemctl reload hanse')
  await eventually('the server has reloaded its configuration', () =>
    assert.match(machine.run('journalctl -u hanse'), /configuration reloaded/),
  )
  await page.run('undo', machine)
  for (const unit of [GATEWAY, 'hanse']) assert.equal(machine.run(`systemctl show -P Result ${unit}`), 'success\n')
})

test("a generated unit of Consul's, with Type=notify and only syslog, works unchanged, and without perl with the drop-in", async () => {
  const flags = `-bind 127.0.0.1 -data-dir /var/lib/consul -syslog -hcl 'syslog_facility="local3"'`
  const service = 'Type=notify\nUser=nobody\nStateDirectory=consul\nStandardOutput=null\nStandardError=null'
  write('/etc/systemd/system/consul.service', `[Service]\n${service}\nExecStart=/usr/local/bin/hanse agent ${flags}`)
  const startAndStop = () =>
    machine.run('systemctl daemon-reload && systemctl start consul && hanse members && systemctl stop consul')
  const syslog = (priority: number) =>
    machine.run(`journalctl -o cat -t consul SYSLOG_FACILITY=19 PRIORITY=${priority}`)
  startAndStop()
  await eventually('syslog has the last line', () => assert.match(syslog(5), /^agent: serving.*^agent: stopped$/ms))
  assert.doesNotMatch(syslog(4), /systemd/)

  const dropIns = '/etc/systemd/system/consul.service.d'
  machine.run(`mkdir ${dropIns} && cp /usr/local/lib/node_modules/hanse/systemd/notify-access.conf ${dropIns}`)
  write(`${dropIns}/no-perl.conf`, '[Service]\nInaccessiblePaths=/usr/bin/perl')
  startAndStop()
  await eventually('the agent has warned', () => assert.match(syslog(4), /NotifyAccess=all/))
})

test('a client agent keeps its node across a restart, and leaves when the machine shuts down', async () => {
  const guide = new Page('docs/guides/client-agents.md')
  // The server shares the machine, so it has other directories, and its API has another address.
  const api = 'CONSUL_HTTP_ADDR=10.1.0.5:8500 CONSUL_HTTP_TOKEN_FILE=/srv/s1/management.token'
  const onServer = { change: (command: string) => `export ${api}\n${command}` }
  machine.run('rm -rf /etc/hanse /var/lib/hanse; mkdir /etc/hanse')
  machine.run('hanse init -config-dir /srv/s1 -data-dir /srv/s1-data -bind 10.1.0.5')
  write('/srv/s1/auto-encrypt.hcl', guide.text('auto-encrypt.hcl'))
  // Without default dependencies, the server outlives the shutdown.
  machine.run('systemd-run -p DefaultDependencies=no hanse agent -config-dir /srv/s1 -node s1 -client 10.1.0.5')
  const node = () => machine.run(onServer.change('hanse catalog nodes'))
  await eventually('the server is ready', () => assert.match(node(), /^s1 /m))
  await guide.run('token', machine, onServer)
  machine.run('cp agent-token.hcl /srv/s1/gossip-key.hcl /srv/s1/consul-agent-ca.pem /etc/hanse')
  write('/etc/hanse/client.json', guide.text('client.json').replace('{{ GetPrivateIP }}', '10.1.0.11'))
  await guide.run('start', machine)
  await guide.until('members', machine, onServer)
  await eventually('the node is registered', () => assert.match(node(), /^web-1 /m))

  await guide.run('stop', machine)
  assert.match(node(), /^web-1 /m)
  await guide.run('remove', machine, onServer)
  await eventually('the node is removed', () => assert.doesNotMatch(node(), /^web-1 /m))
  machine.run('systemctl start hanse-client')
  await eventually('the agent serves', () => machine.run('hanse catalog nodes'))
  await eventually('the node is back', () => assert.match(node(), /^web-1 /m))

  // This target stops the services as a shutdown does, but leaves systemd running.
  write(
    '/etc/systemd/system/stop-services.target',
    '[Unit]\nDefaultDependencies=no\nRequires=shutdown.target\nAfter=shutdown.target',
  )
  machine.run('systemctl daemon-reload && systemctl start --no-block stop-services.target')
  await eventually('the node is gone', () => assert.doesNotMatch(node(), /^web-1 /m))
})
