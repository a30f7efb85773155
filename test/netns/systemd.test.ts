/**
 * The systemd units, installed as described in `docs/get-started/machines.md` and run by a real systemd.
 */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { copyFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { NEWEST_DEFAULTS } from '#base'
import { ENVOY } from '../support/envoy.ts'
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
const untilRegistered = () =>
  eventually('the gateway is registered', () => {
    assert.match(machine.run('hanse catalog services -token-file /etc/hanse/management.token'), /^mesh-gateway$/m)
  })

test("under systemd, a gateway runs unprivileged and sees none of the server's files except the CA certificate", async () => {
  follow('hanse init')
  page.next('sh', 'hanse agent')
  const createToken = page.next('sh', 'export CONSUL_HTTP_TOKEN_FILE')
  page.next('sh', 'hanse connect proxy')
  follow('cp /usr/local/lib')
  machine.run(createToken)
  follow("echo 'GATEWAY_FLAGS")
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

test('with the drop-in, the gateway runs Envoy and a tunnel agent, and both return after either has ended', async () => {
  copyFileSync(ENVOY, machine.hostPath('/usr/local/bin/envoy'))
  write('/etc/hanse/grpc.hcl', 'ports { grpc = 8502 }')
  machine.run(`systemctl stop ${GATEWAY} && systemctl restart hanse`)
  machine.run(`sed -i 's/"$/ -accept-tunnels -tunnel-ready-bind 127.0.0.1:20751"/' /etc/hanse/mesh-gateway.env`)
  const guide = new Page('docs/guides/outbound-only.md')
  guide.skipTo('install -D')
  machine.run(`set -e\n${guide.next('sh', 'install -D')}`)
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
  follow('useradd')
  machine.run(`systemctl start ${GATEWAY}`)
  await untilRegistered()
  assert.equal(machine.run(`stat -c %U /proc/${mainPid('hanse')} /var/lib/hanse`), 'hanse\nhanse\n')
  machine.run('systemctl reload hanse')
  await eventually('the server has reloaded its configuration', () =>
    assert.match(machine.run('journalctl -u hanse'), /configuration reloaded/),
  )
  machine.run(`systemctl stop ${GATEWAY} hanse`)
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
  const [key, token] = [machine.run('hanse keygen').trim(), randomUUID()]
  machine.run(`systemctl stop hanse ${GATEWAY}; rm -rf /etc/hanse /var/lib/hanse; mkdir -p /etc/hanse /srv/s1`)
  machine.run(
    'cd /srv/s1 && hanse tls ca create && hanse tls cert create -server && cp consul-agent-ca.pem /etc/hanse/ca.pem',
  )
  const files = {
    ca_file: 'consul-agent-ca.pem',
    cert_file: 'dc1-server-consul-0.pem',
    key_file: 'dc1-server-consul-0-key.pem',
  }
  const address = '198.51.100.1'
  const server = {
    ...{ defaults: NEWEST_DEFAULTS, server: true, bootstrap: true, node_name: 's1', data_dir: 'data', encrypt: key },
    ...{ bind_addr: address, client_addr: address, tls: { defaults: files }, auto_encrypt: { allow_tls: true } },
    acl: { tokens: { initial_management: token } },
  }
  write('/srv/s1/server.json', JSON.stringify(server))
  // Without default dependencies, the server outlives the shutdown.
  const properties = '-p DefaultDependencies=no -p WorkingDirectory=/srv/s1'
  machine.run(`systemd-run ${properties} /usr/local/bin/hanse agent -config-file server.json`)
  const env = `export CONSUL_HTTP_TOKEN=${token}`
  const config = guide
    .next('hcl', 'defaults')
    .replace('servers.example.com', address)
    .replace('{{ GetPrivateIP }}', '10.1.0.5')
  write('/etc/hanse/client.hcl', config.replace('GOSSIP-KEY', key).replace('AGENT-TOKEN', token))
  const [copy, enable, members] = guide.next('sh', 'cp /usr/local/lib').split('\n')
  machine.run(`${copy} && systemctl daemon-reload && ${enable}`)
  const node = () => machine.run(`${env}; hanse catalog nodes -http-addr ${address}:8500`)
  await eventually('the agent sees the server', () => assert.match(machine.run(`${env}; ${members}`), /^s1 .* alive/m))
  await eventually('the node is registered', () => assert.match(node(), /^web-1 /m))

  machine.run('systemctl stop hanse-client')
  assert.match(node(), /^web-1 /m)
  machine.run('systemctl start hanse-client')
  await eventually('the agent serves', () => machine.run(`${env}; hanse catalog nodes`))

  // This target stops the services as a shutdown does, but leaves systemd running.
  write(
    '/etc/systemd/system/stop-services.target',
    '[Unit]\nDefaultDependencies=no\nRequires=shutdown.target\nAfter=shutdown.target',
  )
  machine.run('systemctl daemon-reload && systemctl start --no-block stop-services.target')
  await eventually('the node is gone', () => assert.doesNotMatch(node(), /^web-1 /m))
})
