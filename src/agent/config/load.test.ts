/**
 * Tests loading configuration from real files: precedence, defaults, validation messages and the reference page.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { HanseError } from '#base'
import { AgentCheckDefinition, AgentServiceDefinition } from '#codec'
import type { HostEnvironment } from './files.ts'
import { loadConfig } from './load.ts'
import { readServiceFiles } from './service-file.ts'

const folder = mkdtempSync(join(tmpdir(), 'hanse-config-'))
after(() => rmSync(folder, { recursive: true }))

const machine: HostEnvironment = {
  hostname: () => 'host-1',
  addresses: () => [
    { name: 'lo', address: '127.0.0.1', family: 'IPv4', internal: true },
    { name: 'eth0', address: '198.41.0.4', family: 'IPv4', internal: false },
    { name: 'eth1', address: '10.1.2.3', family: 'IPv4', internal: false },
  ],
}

let files = 0
function file(text: string, name = `${++files}.hcl`): string {
  const path = join(folder, name)
  writeFileSync(path, text)
  return path
}

const MINIMAL = 'server = true\nbootstrap = true\ndata_dir = "/d"\n'
const load = (text: string, ...args: string[]) =>
  loadConfig({ args: ['-config-file', file(MINIMAL + text), ...args], machine })

function fault(run: () => unknown): HanseError {
  try {
    run()
  } catch (thrown) {
    assert.ok(thrown instanceof HanseError, String(thrown))
    return thrown
  }
  return assert.fail('no error')
}
const faultOf = (text: string, ...args: string[]) => fault(() => load(text, ...args))

const TLS = 'tls { internal_rpc { ca_file = "/ca" cert_file = "/c" key_file = "/k" verify_outgoing = true } }\n'
const GATEWAYS = 'connect { enabled = true enable_mesh_gateway_wan_federation = true }\n'

test('loadConfig() accepts auto_encrypt.allow_tls with TLS and enables the mesh for it, and rejects the client setting', () => {
  const { config, warnings } = load(`${TLS}connect { enabled = false }\nauto_encrypt { allow_tls = true }`)
  assert.deepEqual([config.autoEncrypt.allowTls, config.connect.enabled], [true, true])
  assert.match(warnings.join(), /"auto_encrypt\.allow_tls" is enabled but "tls\.internal_rpc\.verify_incoming" is not/)
  const without = faultOf('auto_encrypt { allow_tls = true }').message
  for (const key of ['cert_file', 'key_file', 'ca_file']) {
    assert.match(without, new RegExp(`"auto_encrypt\\.allow_tls".*"tls\\.internal_rpc\\.${key}" is empty`))
  }
  assert.match(
    faultOf(`${TLS}auto_encrypt { tls = true }`).message,
    /"auto_encrypt\.tls".*only a client agent can request/,
  )
})

test("loadConfig() applies Consul's defaults", () => {
  const { config, warnings } = load('')
  assert.deepEqual(warnings, ['bootstrap = true: do not enable unless necessary'])
  assert.equal(config.datacenter, 'dc1')
  assert.equal(config.primaryDatacenter, 'dc1')
  assert.equal(config.nodeName, 'host-1')
  assert.equal(config.bindAddress, '0.0.0.0')
  assert.equal(config.advertiseAddress, '10.1.2.3')
  assert.equal(config.advertiseAddressWan, '10.1.2.3')
  assert.deepEqual(config.listen.http, ['127.0.0.1'])
  assert.deepEqual(config.ports, {
    http: 8500,
    https: -1,
    dns: 8600,
    grpc: -1,
    grpcTls: 8503,
    server: 8300,
    serfLan: 8301,
    serfWan: 8302,
  })
  assert.equal(config.domain, 'consul')
  assert.equal(config.logLevel, 'info')
  assert.equal(config.gossipLan.probeTimeoutMs, 500)
  assert.equal(config.gossipWan.probeIntervalMs, 5000)
  assert.equal(config.limits.kvMaxValueBytes, 524_288)
  assert.equal(config.limits.httpMaxConnsPerClient, 200)
  assert.equal(config.dnsConfig.udpAnswerLimit, 3)
  assert.equal(config.leaveOnTerminate, false)
  assert.equal(config.connect.enabled, true)
  assert.equal(config.encrypt, undefined)
  assert.equal(config.sessionTtlMinMs, 10_000)
  assert.equal(config.reconnectTimeoutLanMs, 72 * 3_600_000)
})

test('loadConfig() accepts 0 for no per-client connection limit, and rejects negative limits', () => {
  const { limits } = load('limits { http_max_conns_per_client = 0 rpc_max_conns_per_client = 0 }').config
  assert.deepEqual([limits.httpMaxConnsPerClient, limits.rpcMaxConnsPerClient], [0, 0])
  assert.match(faultOf('limits { http_max_conns_per_client = -1 }').message, /-1 is less than the minimum of 0/)
})

test('loadConfig() treats an empty string as unset', () => {
  const { config } = load('bind_addr = ""\nclient_addr = " "\ndomain = ""')
  assert.deepEqual([config.bindAddress, config.listen.dns, config.domain], ['0.0.0.0', ['127.0.0.1'], 'consul'])
})

test('loadConfig() deep-freezes the configuration', () => {
  const { config } = load('service { name = "a" tags = ["x"] }')
  assert.throws(() => Object.assign(config.ports, { http: 1 }), TypeError)
  assert.ok(Object.isFrozen(config.services[0]))
})

test('loadConfig() merges in the order: files, -hcl, flags', () => {
  const first = file(
    'server = true\ndata_dir = "/a"\nretry_join = ["a"]\nports { http = 1 dns = 2 }\nnode_meta { a = "1" b = "1" }',
  )
  const second = file(
    '{"data_dir": "/b", "retry_join": ["b"], "ports": {"http": 3}, "node_meta": {"b": "2"}}',
    'second.json',
  )
  const args = [
    '-config-file',
    first,
    `-config-file=${second}`,
    '-hcl',
    'node_name = "h"',
    '-retry-join',
    'c',
    '--dns-port=4',
    '-node-meta',
    'c:3:4',
  ]
  const { config } = loadConfig({ args, machine })
  assert.equal(config.dataDir, '/b')
  assert.deepEqual(config.retryJoin, ['a', 'b', 'c'])
  assert.deepEqual([config.ports.http, config.ports.dns], [3, 4])
  assert.deepEqual(config.nodeMeta, { a: '1', b: '2', c: '3:4' })
  assert.equal(config.nodeName, 'h')
})

test('loadConfig() reads a directory in lexical order and skips other files', () => {
  const directory = join(folder, 'conf.d')
  mkdirSync(join(directory, 'sub.hcl'), { recursive: true })
  writeFileSync(join(directory, 'b.json'), '{"node_name": "b"}')
  writeFileSync(join(directory, 'a.hcl'), `${MINIMAL}node_name = "a"`)
  writeFileSync(join(directory, 'notes.txt'), 'not = [configuration')
  writeFileSync(join(directory, 'empty.json'), '')
  assert.equal(loadConfig({ args: ['-config-dir', directory], machine }).config.nodeName, 'b')
})

test('an explicitly named file is never skipped: its extension or -config-format determines the format', () => {
  const odd = file('node_name = "odd"', 'odd.conf')
  for (const read of [
    () => load('', '-config-file', odd),
    () => loadConfig({ paths: [odd], machine }),
    () => readServiceFiles([odd]),
  ]) {
    const { code, message } = fault(read)
    assert.equal(code, 'CONFIG_FILE_FORMAT')
    assert.ok(message.includes(`"${odd}": the file name must end in .hcl or .json`))
  }
  assert.equal(load('', '-config-file', odd, '-config-format=hcl').config.nodeName, 'odd')
})

test('loadConfig() reports the file, line and closest match for an unknown key', () => {
  const path = file(`${MINIMAL}\nretry_jion = ["a"]`)
  const thrown = fault(() => loadConfig({ args: ['-config-file', path], machine }))
  assert.equal(thrown.code, 'CONFIG_UNKNOWN_KEY')
  assert.equal(thrown.message, `Unknown key "retry_jion" at ${path}:5: did you mean "retry_join"?`)
  const nested = faultOf('ports {\n  htp = 1\n}')
  assert.match(nested.message, /^Unknown key "ports\.htp" at .*:5: did you mean "http"\?$/)
  assert.match(faultOf('zzzzzzzzzzzzqqq = 1').message, /^Unknown key "zzzzzzzzzzzzqqq" at \S+:4$/)
  const json = file('{\n  "server": true,\n  "data_dirr": "/d"\n}', 'bad.json')
  assert.match(
    fault(() => loadConfig({ args: ['-config-file', json], machine })).message,
    /Unknown key "data_dirr" at .*bad\.json:3/,
  )
})

test('loadConfig() warns, with file and line, about a Consul key that Hanse ignores', () => {
  const path = file(`${MINIMAL}raft_boltdb {\n  no_freelist_sync = true\n}\nraft_protocol = 3`)
  const { warnings } = loadConfig({ args: ['-config-file', path], machine })
  assert.deepEqual(warnings.slice(0, 2), [
    `Key "raft_boltdb" at ${path}:4 has no effect: it is a Consul setting that Hanse ignores`,
    `Key "raft_protocol" at ${path}:7 has no effect: it is a Consul setting that Hanse ignores`,
  ])
})

test('loadConfig() reports the key, position, expected type and actual type for a type mismatch', () => {
  const cases: [text: string, key: string, expected: string, got: string][] = [
    ['log_json = "yes"', 'log_json', 'true or false', 'a string'],
    ['datacenter = 1', 'datacenter', 'a string', 'the number 1'],
    ['ports { http = "8500" }', 'ports.http', 'an integer', 'a string'],
    ['ports { http = 1.5 }', 'ports.http', 'an integer', 'the number 1.5'],
    ['retry_interval = 30', 'retry_interval', 'a duration such as "30s"', 'the number 30'],
    ['retry_interval = "30"', 'retry_interval', 'a duration such as "30s"', 'a string'],
    ['retry_join = [1]', 'retry_join', 'a list of strings', 'a list'],
    ['ports = [1]', 'ports', 'an object', 'a list'],
    ['node_meta { a = true }', 'node_meta', 'an object of strings', 'an object'],
    ['services = ["a"]', 'services', 'a list of objects', 'a list'],
    ['autopilot = 5', 'autopilot', 'an object', 'the number 5'],
  ]
  for (const [text, key, expected, got] of cases) {
    const thrown = faultOf(text)
    assert.equal(thrown.code, 'CONFIG_WRONG_TYPE', text)
    assert.match(thrown.message, /\.hcl:4: /)
    assert.deepEqual([thrown.facts['key'], thrown.facts['expected'], thrown.facts['got']], [key, expected, got])
  }
})

test('loadConfig() reports all problems at once', () => {
  const thrown = faultOf('a_b_c_d_e = 1\nlog_level = "loud"\nports { http = 99999 }')
  assert.equal(thrown.code, 'CONFIG_SEVERAL')
  assert.equal(thrown.facts['count'], 3)
  assert.match(thrown.message, /a_b_c_d_e/)
  assert.match(thrown.message, /"loud" is not one of trace/)
  assert.match(thrown.message, /99999 is not a valid port/)
})

test('loadConfig() accepts a string for a list, a block for a list of objects, and keys in any case', () => {
  const { config } = load('retry_join = "a"\nService { Name = "w" EnableTagOverride = true }\nDatacenter = "DC9"')
  assert.deepEqual(config.retryJoin, ['a'])
  assert.deepEqual(config.services, [{ Name: 'w', EnableTagOverride: true }])
  assert.equal(config.datacenter, 'dc9')
})

test('loadConfig() converts services and checks to agent API request bodies', () => {
  const { config } = load(`
service {
  id = "w1" name = "web" port = 80 tags = ["v1"]
  meta { some_key = "v" }
  tagged_addresses { wan { address = "1.2.3.4" port = 443 } }
  weights { passing = 10 }
  check { id = "c" http = "http://x/health" interval = "10s" tls_skip_verify = true header { x_y = ["a"] } }
  connect { sidecar_service { proxy { upstreams = [{ destination_name = "db" local_bind_port = 5000 }] config { some_opt = 1 } } } }
}
services = [{ name = "gw", kind = "mesh-gateway", checks = [{ name = "t", ttl = "30s" }] }]
check { name = "node" tcp = "h:1" interval = "5s" deregister_critical_service_after = "90m" }`)
  assert.deepEqual(config.services, [
    {
      ID: 'w1',
      Name: 'web',
      Port: 80,
      Tags: ['v1'],
      Meta: { some_key: 'v' },
      TaggedAddresses: { wan: { Address: '1.2.3.4', Port: 443 } },
      Weights: { Passing: 10 },
      Check: { CheckID: 'c', HTTP: 'http://x/health', Interval: '10s', TLSSkipVerify: true, Header: { x_y: ['a'] } },
      Connect: {
        SidecarService: {
          Proxy: { Upstreams: [{ DestinationName: 'db', LocalBindPort: 5000 }], Config: { some_opt: 1 } },
        },
      },
    },
    { Name: 'gw', Kind: 'mesh-gateway', Checks: [{ Name: 't', TTL: '30s' }] },
  ])
  assert.deepEqual(config.checks, [{ Name: 'node', TCP: 'h:1', Interval: '5s', DeregisterCriticalServiceAfter: '90m' }])
})

test('converted services and checks match the agent API schemas', () => {
  const { config } = load(`
enable_local_script_checks = true
service {
  id = "w1" name = "web" port = 80 tags = ["v1"] kind = "connect-proxy" enable_tag_override = true socket_path = "/s"
  meta { some_key = "v" }
  tagged_addresses { wan { address = "1.2.3.4" port = 443 } }
  ports = [{ name = "http" port = 80 default = true }, { name = "admin" port = 81 }]
  weights { passing = 10 warning = 1 }
  locality { region = "r" zone = "z" }
  checks = [{ check_id = "c", http = "http://x/", method = "GET", body = "b", interval = "10s", timeout = "1s", output_max_size = 5,
    tls_server_name = "n", disable_redirects = true, success_before_passing = 1, failures_before_warning = 1,
    failures_before_critical = 2, status = "passing", notes = "n", alias_node = "a", alias_service = "b", h2ping = "x",
    h2ping_use_tls = true, args = ["a"], grpc = "g", grpc_use_tls = true, os_service = "o", tcp_use_tls = true }]
  proxy {
    destination_service_name = "db" destination_service_id = "db1" local_service_address = "127.0.0.1" local_service_port = 1
    local_service_ports = [{ name = "admin" port = 81 }]
    mode = "transparent" mutual_tls_mode = "strict" mesh_gateway { mode = "local" }
    transparent_proxy { outbound_listener_port = 15001 dialed_directly = true }
    expose { checks = true paths = [{ path = "/m" listener_port = 1 local_path_port = 2 protocol = "http" }] }
    access_logs { enabled = true json_format = "j" type = "file" path = "/l" disable_listener_logs = true text_format = "t" }
    upstreams = [{ destination_name = "x" destination_port = "admin" destination_type = "service" datacenter = "dc2" local_bind_address = "127.0.0.1" local_bind_port = 2 mesh_gateway { mode = "remote" } config { a = 1 } }]
  }
  connect { native = true sidecar_service { port = 20000 } }
}
check { id = "n" name = "node" ttl = "30s" service_id = "w1" token = "t" }`)
  const [service] = config.services
  const [check] = config.checks
  const { Ports, Proxy: sidecar } = AgentServiceDefinition.fromJson(service, '', { unknownKeys: 'refuse' })
  assert.deepEqual([sidecar?.Upstreams?.[0]?.LocalBindPort, sidecar?.Upstreams?.[0]?.DestinationPort], [2, 'admin'])
  const admin = { Name: 'admin', Port: 81, Default: false, Protocol: '' }
  assert.deepEqual(
    [Ports, sidecar?.LocalServicePorts],
    [[{ Name: 'http', Port: 80, Default: true, Protocol: '' }, admin], [admin]],
  )
  assert.equal(AgentServiceDefinition.fromJson(service, '', { unknownKeys: 'refuse' }).Checks?.[0]?.CheckID, 'c')
  assert.equal(AgentCheckDefinition.fromJson(check, '', { unknownKeys: 'refuse' }).CheckID, 'n')
})

test('loadConfig() rejects services with no name, an invalid port or a duplicate ID', () => {
  assert.match(faultOf('service { port = 1 }').message, /"service" at .*:4: the service has no name/)
  assert.match(
    faultOf('service { name = "a" port = 70000 }').message,
    /port 70000 of service "a" is not between 0 and 65535/,
  )
  assert.match(
    faultOf('service { name = "a" }\nservice { name = "a" }').message,
    /service "a" is already defined at .*:4/,
  )
  assert.match(faultOf('check { ttl = "1s" }').message, /neither a name nor an id/)
})

test('loadConfig() applies -dev and lets files and flags override it', () => {
  const { config, warnings } = loadConfig({ args: ['-dev', '-log-level=warn', '-http-port=0'], machine })
  assert.equal(config.dev, true)
  assert.equal(config.server, true)
  assert.equal(config.bootstrap, true)
  assert.equal(config.dataDir, '')
  assert.equal(config.advertiseAddress, '127.0.0.1')
  assert.equal(config.logLevel, 'warn')
  assert.equal(config.ports.http, 0)
  assert.deepEqual(warnings, [])
})

test('loadConfig() with -dev advertises the bind address', () => {
  const advertised = (...args: string[]) => loadConfig({ args: ['-dev', ...args], machine }).config.advertiseAddress
  assert.equal(advertised('-bind=10.1.0.5'), '10.1.0.5')
  assert.equal(advertised('-bind=10.1.0.5', '-advertise=10.1.0.6'), '10.1.0.6')
  assert.equal(advertised('-bind=0.0.0.0'), '127.0.0.1')
})

test('loadConfig() returns the warnings that validate prints for bootstrap_expect = 1', () => {
  const path = file('{"server": true, "data_dir": "/d", "bootstrap_expect": 1}', 'd1.json')
  const { config, warnings } = loadConfig({ paths: [path], machine })
  assert.deepEqual(warnings, [
    'BootstrapExpect is set to 1; this is the same as Bootstrap mode.',
    'bootstrap = true: do not enable unless necessary',
  ])
  assert.equal(config.bootstrap, true)
  assert.equal(config.bootstrapExpect, 0)
})

test('loadConfig() resolves address templates and rejects invalid ones', () => {
  assert.equal(load('bind_addr = "{{ GetInterfaceIP \\"eth1\\" }}"').config.bindAddress, '10.1.2.3')
  assert.equal(load('advertise_addr = "{{ GetPublicIP }}"').config.advertiseAddress, '198.41.0.4')
  assert.deepEqual(load('client_addr = "127.0.0.1 {{ GetPrivateIP }}"').config.listen.dns, ['127.0.0.1', '10.1.2.3'])
  assert.match(
    faultOf('bind_addr = "{{ GetAllInterfaces | sort `name` }}"').message,
    /the result is a list of addresses; select an attribute/,
  )
  assert.match(faultOf('bind_addr = "10.0.0.1 10.0.0.2"').message, /expected one address, got/)
  assert.match(faultOf('bind_addr = "{{ GetNothing }}"').message, /unknown function "GetNothing"/)
  assert.match(faultOf('bind_addr = "{{ GetInterfaceIP \\"eth9\\" }}"').message, /no address of this host matches/)
})

test('loadConfig() reads bootstrap config entries and reports an invalid one', () => {
  const entry = 'kind = "proxy-defaults" name = "global" mesh_gateway { mode = "local" }'
  const [listed] = load(`config_entries { bootstrap = [{ ${entry} }] }`).config.configEntries
  assert.ok(listed?.Kind === 'proxy-defaults' && listed.MeshGateway.Mode === 'local')
  assert.deepEqual(load(`config_entries { bootstrap { ${entry} } }`).config.configEntries, [listed])
  assert.match(
    faultOf(`config_entries { bootstrap = [{ ${entry} }, { kind = "nope" name = "x" }] }`).message,
    /"config_entries\.bootstrap" at .*:4: config entry 2: .*invalid config entry kind: nope/,
  )
  assert.match(faultOf('config_entries { bootstrap = [1] }').message, /config entry 1: /)
  const twice = load(`config_entries { bootstrap { MeshGateway { Mode = "remote" } ${entry} } }`)
  assert.deepEqual(twice.config.configEntries, [listed])
  assert.match(twice.warnings.join(), /config entry 1: "MeshGateway" and "mesh_gateway" set the same field/)
  const secondary = load(`config_entries { bootstrap { ${entry} } }\nprimary_datacenter = "dc0"`)
  assert.ok(secondary.warnings.some((line) => /"config_entries" has no effect in a secondary/.test(line)))
})

test('loadConfig() resolves templates in join addresses', () => {
  const { retryJoin } = load('retry_join = ["{{ GetPrivateIP }}:8305", "{{ GetInterfaceIPs `eth` }}", "host"]').config
  assert.deepEqual(retryJoin, ['10.1.2.3:8305', '198.41.0.4', '10.1.2.3', 'host'])
  assert.match(faultOf('retry_join = ["{{ GetNothing }}"]').message, /"retry_join" at .*function "GetNothing"/)
})

test('loadConfig() accepts IPv6 addresses with and without brackets', () => {
  const { config } = load('bind_addr = "[::]"\nclient_addr = "[::1] 127.0.0.1"\nadvertise_addr = "[fd00::1]"')
  assert.deepEqual([config.bindAddress, config.advertiseAddress], ['::', 'fd00::1'])
  assert.deepEqual(config.listen.http, ['::1', '127.0.0.1'])
  assert.match(faultOf('bind_addr = "[::"').message, /expected an IP address, got "\[::"/)
})

test('loadConfig() advertises a routable address when bound to a wildcard address', () => {
  const advertised = (bind: string, ...addresses: string[]) => {
    const list = addresses.map((address) => ({
      name: address === '127.0.0.1' || address === '::1' ? 'lo' : 'eth0',
      address,
      family: address.includes(':') ? ('IPv6' as const) : ('IPv4' as const),
      internal: address === '127.0.0.1' || address === '::1',
    }))
    const args = ['-config-file', file(MINIMAL), `-bind=${bind}`]
    return loadConfig({ args, machine: { hostname: () => 'n', addresses: () => list } }).config.advertiseAddress
  }
  const both = ['127.0.0.1', '::1', '10.0.0.1', 'fe80::1', 'fd00::1', '2a00:1450::1']
  assert.equal(advertised('0.0.0.0', ...both), '10.0.0.1')
  assert.equal(advertised('::', ...both), '2a00:1450::1')
  assert.equal(advertised('[::]', '127.0.0.1', '::1', 'fe80::1', 'fd00::1'), 'fd00::1')
  assert.equal(advertised('::', '127.0.0.1', '::1', '10.0.0.1'), '10.0.0.1')
  assert.equal(advertised('::', '127.0.0.1', '::1'), '::1')
})

test('loadConfig() accepts Unix sockets for HTTP, with their owner and mode', () => {
  const { config } = load(
    'addresses { http = "127.0.0.1 unix:///run/c.sock" }\nunix_sockets { user = "0" group = "7" mode = "0660" }',
  )
  assert.deepEqual(config.listen.http, ['127.0.0.1', 'unix:///run/c.sock'])
  assert.deepEqual(config.unixSockets, { user: '0', groupId: 7, mode: 0o660 })
  assert.match(faultOf('addresses { dns = "unix:///x" }').message, /expected an IP address, got "unix:\/\/\/x"/)
  assert.match(faultOf('addresses { http = "unix://x" }').message, /expected an IP address or unix:\/\/\/path/)
  assert.match(faultOf('unix_sockets { mode = "rw" }').message, /"rw" is not an octal mode/)
  assert.match(faultOf('unix_sockets { group = "staff" }').message, /"staff" is not a numeric group ID/)
})

test('loadConfig() rejects conflicting ports, and accepts equal ports on different addresses', () => {
  assert.match(
    faultOf('ports { http = 8300 }\nclient_addr = "0.0.0.0"').message,
    /port 8300 is already used by "ports.http"/,
  )
  assert.match(
    faultOf('ports { dns = 8500 }').message,
    /"ports\.dns" at .*:4: port 8500 is already used by "ports\.http"/,
  )
  assert.equal(load('ports { dns = 53 server = 53 }\nbind_addr = "10.1.2.3"').config.ports.server, 53)
  assert.match(faultOf('ports { http = -2 }').message, /-2 is not a valid port/)
})

const SUITES = ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256', 'TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA']

test('loadConfig() merges per-interface, default and legacy TLS settings', () => {
  const { tls } = load(`
ca_file = "/old-ca"
verify_incoming_rpc = true
tls_min_version = "tls13"
tls {
  defaults { cert_file = "/d-cert" verify_outgoing = false }
  internal_rpc { key_file = "/rpc-key" verify_server_hostname = true tls_cipher_suites = "${SUITES.join(', ')}" }
  https { ca_file = "/https-ca" tls_min_version = "TLSv1_2" }
}`).config
  assert.deepEqual(tls.internalRpc, {
    caFile: '/old-ca',
    caPath: '',
    certFile: '/d-cert',
    keyFile: '/rpc-key',
    verifyIncoming: true,
    verifyOutgoing: true,
    verifyServerHostname: true,
    minVersion: 'TLSv1.3',
    cipherSuites: SUITES,
  })
  assert.equal(tls.https.caFile, '/https-ca')
  assert.equal(tls.https.verifyIncoming, false)
  assert.equal(tls.https.minVersion, 'TLSv1.2')
  assert.equal(load('tls { https { verify_incoming = true } }').config.tls.https.verifyIncoming, true, 'no HTTPS port')
})

test('loadConfig() accepts an obsolete minimum TLS version and warns that TLS 1.2 applies', () => {
  for (const version of ['TLSv1_0', 'tls11']) {
    const { config, warnings } = load(`tls { defaults { tls_min_version = "${version}" } }`)
    assert.equal(config.tls.internalRpc.minVersion, 'TLSv1.2')
    assert.ok(
      warnings.some(
        (line) =>
          line.includes(`"${version}"`) && line.endsWith('is treated as TLS 1.2: older versions are not supported'),
      ),
    )
  }
})

test('loadConfig() validates the settings for WAN federation through mesh gateways', () => {
  const secondary = `datacenter = "dc2"\nprimary_datacenter = "dc1"\nprimary_gateways = ["1.2.3.4:8443"]\n${GATEWAYS}`
  assert.deepEqual(load(secondary + TLS).config.primaryGateways, ['1.2.3.4:8443'])
  const cases: [text: string, message: RegExp][] = [
    [`${GATEWAYS}${TLS}primary_gateways = ["1.2.3.4:8443"]`, /datacenter "dc1" is the primary/],
    [
      `${secondary}${TLS}retry_join_wan = ["x"]`,
      /"retry_join_wan" and "connect.enable_mesh_gateway_wan_federation": they are mutually exclusive/,
    ],
    [`${secondary}${TLS}node_name = "a.b"`, /"a\.b" must not contain "\."/],
    [`${secondary}${TLS}ports { serf_wan = -1 }`, /the WAN pool is disabled/],
    [`${secondary}${TLS.replace('ca_file', 'cert_file')}`, /"tls\.internal_rpc\.ca_file" is empty/],
    [`${secondary}${TLS.replace('verify_outgoing = true', '')}`, /verify_outgoing" is false/],
    [`${secondary.replace('enabled = true', 'enabled = false')}${TLS}`, /requires "connect\.enabled"/],
    [`${secondary}${TLS}primary_gateways = ["host-without-port"]`, /"host-without-port" is not host:port/],
    [`telemetry { statsd_address = "metrics" }`, /"telemetry.statsd_address".*"metrics" is not host:port/],
    [`telemetry { dogstatsd_addr = "unix:///s" }`, /"telemetry.dogstatsd_addr".*"unix:\/\/\/s" is not host:port/],
    ['node_name = "a/b"', /"a\/b" must not contain "\/"/],
  ]
  for (const [text, message] of cases) assert.match(faultOf(text).message, message)
  const lonely = load(`datacenter = "dc2"\nprimary_datacenter = "dc1"\n${GATEWAYS}${TLS}`)
  assert.ok(lonely.warnings.some((line) => line.includes('cannot find its primary "dc1"')))
})

test('loadConfig() ignores an unsupported cloud provider with a warning that reveals no secret', () => {
  const asked = 'provider=aliyun tag_key=x secret_access_key=hidden'
  const alone = load(`retry_join = ["${asked}"]`)
  assert.deepEqual(alone.config.retryJoin, [])
  assert.equal(alone.config.store.kind, 'sqlite')
  const said = alone.warnings.filter((line) =>
    line.includes('a cloud auto-join entry is ignored: provider "aliyun" is not one of'),
  )
  assert.equal(said.length, 1)
  assert.ok(!alone.warnings.join().includes('hidden'))
  // Multiple servers wait for each other, so that none bootstraps a separate datacenter.
  const { config } = loadConfig({
    args: ['-server', '-data-dir=/d', '-bootstrap-expect=3', `-retry-join=${asked}`, '-retry-join=10.0.0.5'],
    machine,
  })
  assert.deepEqual(config.retryJoin, ['10.0.0.5'])
  assert.ok(config.store.kind === 'own-etcd' && config.store.bootstrapServers === 3)
  const later = loadConfig({ args: ['-server', '-data-dir=/d', `-retry-join=${asked}`], machine })
  assert.ok(later.config.store.kind === 'own-etcd' && later.config.store.bootstrapServers === 0)
})

test('loadConfig() rejects an invalid gossip key without revealing it', () => {
  const secret = 'c2VjcmV0LWtleQ=='
  const cases: [key: string, message: RegExp][] = [
    [secret, /the gossip key has 10 bytes, expected 16, 24 or 32/],
    ['not base64!', /is not valid base64/],
    ['c2VjcmV0LWtleQ', /is not valid base64/],
  ]
  for (const [key, message] of cases) {
    const thrown = faultOf(`encrypt = "${key}"`)
    assert.match(thrown.message, message)
    assert.ok(!JSON.stringify([thrown.message, thrown.facts]).includes(key))
  }
  const good = Buffer.alloc(32, 7).toString('base64')
  const { config, warnings } = load('', '-encrypt', good)
  assert.equal(config.encrypt, good)
  assert.ok(warnings.some((line) => line.includes('every user on this host can read')))
})

test('loadConfig() rejects invalid and unsupported settings', () => {
  const client = fault(() => loadConfig({ args: ['-data-dir=/d', '-bootstrap'], machine }))
  assert.equal(client.code, 'CONFIG_SERVER_ONLY')
  assert.equal(load('acl { enabled = true }').config.acl.enabled, true)
  const tokens = load('acl { enabled = true tokens { master = "x" agent = "secret" } }')
  assert.equal(tokens.config.acl.tokens['initial_management'], 'x')
  const said = tokens.warnings.filter((line) => line.includes('acl.tokens'))
  assert.equal(said.length, 1)
  assert.match(said[0] ?? '', /^Key "acl\.tokens\.agent" at \S+ has no effect: it applies only to client agents$/)
  assert.match(fault(() => loadConfig({ args: ['-server'], machine })).message, /"data_dir": the setting is empty/)
  const cases: [text: string, message: RegExp][] = [
    ['datacenter = "a b"', /"a b" may contain only a-z, 0-9, - and _/],
    ['bootstrap_expect = 3', /"bootstrap" and "bootstrap_expect": they are mutually exclusive/],
    ['node_id = "x"', /"x" is not a UUID/],
    ['node_meta { consul-x = "1" }', /prefix consul- is reserved/],
    ['recursors = ["dns.example"]', /is not an IP address/],
    ['http_config { allow_write_http_from = ["10.0.0.0/33"] }', /is not a network/],
    ['domain = "a..b"', /is not a DNS domain/],
    ['gossip_lan { probe_interval = "0s" }', /"gossip_lan\.probe_interval" at .*: must be greater than 0/],
    ['retry_interval = "1ms"', /must be at least 10ms/],
    ['default_query_time = "700s"', /at most max_query_time/],
    ['session_ttl_min = "0s"', /"session_ttl_min" at .*: must be greater than 0 and at most 24h/],
    ['session_ttl_min = "25h"', /at most 24h, the maximum session TTL/],
    ['limits { kv_max_value_size = 0 }', /0 is less than the minimum of 1/],
    [
      'tls_cipher_suites = "RC4"',
      /"tls_cipher_suites" at .*: "RC4" is not a supported TLS 1.2 cipher suite \(supported: TLS_ECDHE_/,
    ],
    [
      'tls { https { tls_cipher_suites = "toString" } }',
      /"tls.https.tls_cipher_suites" at .*: "toString" is not a supported TLS 1.2 cipher/,
    ],
    [
      'tls { internal_rpc { verify_incoming = true } }',
      /"tls.internal_rpc.verify_incoming": verification requires a CA: set "tls.internal_rpc.ca_file"/,
    ],
    [
      'tls { https { verify_incoming = true } }\nports { https = 8501 }',
      /"tls.https.verify_incoming": verification requires a CA/,
    ],
    ['tls { defaults { tls_min_version = "SSLv3" } }', /"SSLv3" is not one of TLSv1_2/],
  ]
  for (const [text, message] of cases) assert.match(faultOf(text).message, message)
})

test('loadConfig() reports an unreadable file and a syntax error', () => {
  const missing = fault(() => loadConfig({ args: ['-config-file', '/nope.hcl'], machine }))
  assert.equal(missing.message, 'Cannot read configuration "/nope.hcl": no such file or directory')
  assert.equal(faultOf('a = = 1').code, 'HCL_SYNTAX')
  const list = file('[]', 'list.json')
  assert.match(fault(() => loadConfig({ args: ['-config-file', list], machine })).message, /expected a JSON object/)
})

test('loadConfig() accepts the files that the Helm chart generates', () => {
  const server = file(
    JSON.stringify({
      bind_addr: '0.0.0.0',
      bootstrap_expect: 1,
      client_addr: '0.0.0.0',
      connect: { enabled: true },
      datacenter: 'dc1',
      data_dir: '/consul/data',
      domain: 'consul',
      limits: { request_limits: { mode: 'disabled', read_rate: -1, write_rate: -1 } },
      ports: { grpc: -1, grpc_tls: 8502, serf_lan: 8301 },
      recursors: [],
      retry_join: ['consul-server.default.svc:8301'],
      server: true,
      leave_on_terminate: true,
      autopilot: { min_quorum: 1, disable_upgrade_migration: true },
      ui_config: { enabled: true, metrics_provider: 'prometheus', metrics_proxy: { base_url: 'http://x' } },
      enable_central_service_config: true,
      tls: {
        defaults: { verify_outgoing: true, ca_file: '/ca', cert_file: '/c', key_file: '/k' },
        internal_rpc: { verify_incoming: true, verify_server_hostname: true },
      },
      auto_reload_config: true,
      peering: { enabled: false },
    }),
    'server.json',
  )
  const { config } = loadConfig({ args: ['-config-file', server], machine })
  assert.equal(config.tls.internalRpc.verifyServerHostname, true)
})

test('readServiceFiles() reads only the services from HCL and JSON files', () => {
  const hcl = file('service { name = "a" port = 1 }')
  const json = file('{"services": [{"Name": "b", "Port": 2}]}', 'services.json')
  assert.deepEqual(readServiceFiles([hcl, json]).services, [
    { Name: 'a', Port: 1 },
    { Name: 'b', Port: 2 },
  ])
  assert.deepEqual(readServiceFiles([file('datacenter = "x"\nservice { name = "c" }')]).services, [{ Name: 'c' }])
  assert.equal(fault(() => readServiceFiles([file('servise { name = "c" }')])).code, 'CONFIG_UNKNOWN_KEY')
  assert.equal(fault(() => readServiceFiles([join(folder, 'nope.hcl')])).code, 'CONFIG_FILE_UNREADABLE')
})

test('docs/reference/configuration.md matches the key table', async () => {
  const { renderConfigurationReference } = await import('./reference.ts')
  const written = readFileSync(new URL('../../../docs/reference/configuration.md', import.meta.url), 'utf8')
  assert.equal(written, renderConfigurationReference())
})

test('the examples of docs/reference/configuration.md load without a problem', async () => {
  const { renderConfigurationReference } = await import('./reference.ts')
  const blocks = [...renderConfigurationReference().matchAll(/```hcl\n(.*?)```/gs)].map((match) => match[1] ?? '')
  assert.equal(blocks.length, 2)
  for (const block of blocks) {
    const key = Buffer.alloc(32, 1).toString('base64')
    const path = file(block.replace('<output of hanse keygen>', key))
    const { config } = loadConfig({ args: ['-config-file', path], machine })
    assert.equal(config.connect.enableMeshGatewayWanFederation, true)
  }
})

test('loadConfig() enables ACLs from legacy keys, and rejects an ambiguous ACL configuration', () => {
  const old = 'acl_datacenter = "dc1"\nacl_default_policy = "deny"\nacl_master_token = "m"\n'
  const { acl, primaryDatacenter } = load(old).config
  assert.deepEqual([acl.enabled, acl.defaultPolicy, acl.tokens], [true, 'deny', { initial_management: 'm' }])
  assert.equal(primaryDatacenter, 'dc1')
  assert.equal(load(`${old}acl { enabled = false }`).config.acl.enabled, false)
  for (const text of ['acl { default_policy = "deny" }', 'acl_default_policy = "deny"']) {
    assert.match(faultOf(text).message, /= "deny": ACLs are not enabled\. Set "acl\.enabled"/)
  }
  assert.equal(load('acl { role_ttl = "5s" token_ttl = "9s" }').config.acl.tokenTtlMs, 5_000)
})

test('loadConfig() rejects a security restriction that Hanse does not support', () => {
  assert.match(
    faultOf('acl { msp_disable_bootstrap = true }').message,
    /not supported by Hanse: ACL bootstrap is always possible/,
  )
  const { warnings } = load('acl { msp_disable_bootstrap = false }\nencrypt_verify_incoming = true')
  assert.ok(!warnings.some((line) => line.includes('no effect')))
  assert.ok(
    load('encrypt_verify_incoming = false').warnings.some((line) =>
      /always behaves as if this key were set to true/.test(line),
    ),
  )
  assert.match(faultOf('connect { ca_provider = "aws-pca" }').message, /"connect\.ca_provider" at .*aws-pca/)
  assert.match(
    faultOf('connect { ca_config { leaf_cert_ttl = "1s" } }').message,
    /"connect\.ca_config" at .*leaf cert TTL/,
  )
  assert.match(faultOf('serf_lan_allowed_cidrs = ["10.0.0.0"]').message, /is not a network such as/)
})

test("loadConfig() accepts the configuration that Consul's test SDK generates", () => {
  const id = '11111111-2222-3333-4444-555555555555'
  const { config } = load(`version = "1.21.0"\nconnect { enabled = true ca_config { cluster_id = "${id}" } }`)
  assert.equal(config.connect.clusterId, id)
  assert.deepEqual(Object.keys(config.connect.authority.Config ?? {}), [])
  assert.match(faultOf('connect { ca_config { cluster_id = "a/b" } }').message, /letters, digits and hyphens/)
})

test("loadConfig() accepts a value size limit above the store's maximum, and reports the effective limit", () => {
  assert.match(load('limits { kv_max_value_size = 2000000 }').warnings.join(), /is capped at 983040 bytes/)
})

test('virtual IPs have the families of the pod, or as configured', () => {
  const ipv6 = 'advertise_addr = "fd00::1"\n'
  const pod = (ips: string) => `pod_ips = "${ips}"\n`
  const set = (value: boolean) => `dns_config { ipv6_virtual_ips = ${value} }`
  const cases = [
    ['', 'IPv4 | IPv4'],
    [pod('10.0.0.1'), 'IPv4 | IPv4'],
    [pod('fd00::1'), 'IPv6 | IPv6'],
    [pod('fd00::1,10.0.0.1'), 'IPv6,IPv4 | IPv6,IPv4'],
    [pod('10.0.0.1,fd00::1'), 'IPv4 | IPv4,IPv6'],
    [pod('10.0.0.1,fd00::1') + set(true), 'IPv4,IPv6 | IPv4,IPv6'],
    [pod('10.0.0.1,fd00::1') + set(false), 'IPv4 | IPv4'],
    [ipv6, 'IPv6,IPv4 | IPv6,IPv4'],
    [ipv6 + set(false), 'IPv4 | IPv4'],
    [set(true), 'IPv4,IPv6 | IPv4,IPv6'],
  ]
  for (const [text = '', expected] of cases) {
    const { Default, WithIPv6Export } = load(text).config.virtualIpFamilies
    assert.equal(`${Default} | ${WithIPv6Export}`, expected, text)
  }
  assert.throws(() => load(pod('10.0.0.1 fd00::1')), /pod_ips.*is not an IP address/)
})

test('settings that remove the names of metrics cause a warning about alerts', () => {
  assert.doesNotMatch(load('').warnings.join(), /alerts/)
  for (const setting of ['metrics_prefix="a"', 'filter_default=false', 'prefix_filter=["-consul"]'])
    assert.match(load(`telemetry { ${setting} }`).warnings.join(), /alerts/)
})

test('HTTP/2, attached clusters and the strict ACL writes are on unless a setting turns them off', () => {
  const optionsOf = (text: string) => {
    const { enableHttp2, acceptsClusters, acl } = load(text).config
    return [enableHttp2, acceptsClusters, acl.rejectUnknownFields, acl.restrictAddressClaims]
  }
  assert.deepEqual(optionsOf(''), [true, true, true, true])
  const off = `http_config { enable_http2 = false } accept_kubernetes_clusters = false
    acl { reject_unknown_fields = false restrict_address_claims = false }`
  assert.deepEqual(optionsOf(off), [false, false, false, false])
})
