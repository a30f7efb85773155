/**
 * Startup failures: invalid configuration, ports in use, and unusable data directories and certificates. The agent
 * exits with status 1, reports what is wrong, where, and how to fix it, and leaves the files on disk unchanged.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { systemClock } from '#base'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import {
  type Finished,
  runProgram,
  ServerProcess,
  type Settings,
  serverSettings,
  temporaryDirectory,
} from './server-process.ts'

const DAY_MS = 86_400_000

let directory = ''

before(() => {
  directory = temporaryDirectory()
})

after(() => rmSync(directory, { recursive: true, force: true }))

function write(name: string, text: string | Buffer): string {
  const path = join(directory, name)
  writeFileSync(path, text, { mode: 0o600 })
  return path
}

/** Starts the agent with these settings and asserts that it fails without a stack trace. */
async function startFails(settings: Settings): Promise<Finished> {
  return fails(write('server.json', JSON.stringify(serverSettings(directory, settings))))
}

async function fails(file: string): Promise<Finished> {
  const finished = await runProgram(['agent', '-config-file', file])
  assert.equal(finished.code, 1, finished.stdout + finished.stderr)
  assert.doesNotMatch(finished.stderr, /^ {4}at /m)
  return finished
}

interface ConfigCase {
  readonly what: string
  readonly name: string
  readonly text: string
  readonly says: readonly RegExp[]
}

const CONFIGURATIONS: readonly ConfigCase[] = [
  { what: 'malformed JSON', name: 'bad.json', text: '{\n  "server": tru\n}', says: [/bad\.json/, /2/] },
  { what: 'JSON that is not an object', name: 'list.json', text: '[]', says: [/list\.json/, /object/] },
  {
    what: 'malformed HCL',
    name: 'bad.hcl',
    text: 'server = true\nports {\n  http = \n}',
    says: [/bad\.hcl/, /\b[34]\b/],
  },
  {
    what: 'an unknown key',
    name: 'key.hcl',
    text: 'server = true\ndatacentre = "dc1"\ndata_dir = "data"\n',
    says: [/"datacentre" at .*key\.hcl:2/, /did you mean "datacenter"/, /^hint: docs\/reference\/configuration\.md/m],
  },
  {
    what: 'a value of the wrong type',
    name: 'type.json',
    text: '{"server": true, "ports": {"http": "eighty"}}',
    says: [/"ports\.http" at .*type\.json/, /expected .*, got /],
  },
  {
    what: 'a duration without a unit',
    name: 'duration.hcl',
    text: 'server = true\ncheck_update_interval = "5"\n',
    says: [/"check_update_interval" at .*duration\.hcl:2/],
  },
  {
    what: 'a gossip key that is not base64',
    name: 'encrypt.hcl',
    text: 'server = true\nencrypt = "not base64!"\n',
    says: [/"encrypt" at .*encrypt\.hcl:2/],
  },
  {
    what: 'a gossip key of the wrong length',
    name: 'short.hcl',
    text: 'server = true\nencrypt = "AAAA"\n',
    says: [/"encrypt" at .*short\.hcl:2/, /16, 24 or 32/],
  },
]

for (const { what, name, text, says } of CONFIGURATIONS) {
  test(`agent rejects ${what} and reports the file and position`, async () => {
    const { stderr } = await fails(write(name, text))
    for (const pattern of says) assert.match(stderr, pattern)
    assert.doesNotMatch(stderr, /not base64!|AAAA/)
  })
}

test('agent rejects a configuration file that does not exist', async () => {
  const { stderr } = await fails(join(directory, 'none.hcl'))
  assert.match(stderr, /none\.hcl": /)
})

for (const name of ['http', 'dns', 'server', 'serf_lan'] as const) {
  test(`agent names the port and the setting when ports.${name} is in use`, async () => {
    const taken = createServer().listen(0, '127.0.0.1')
    await once(taken, 'listening')
    const address = taken.address()
    const port = typeof address === 'object' && address !== null ? address.port : 0
    try {
      const ports = { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: -1, grpc_tls: -1, [name]: port }
      const { stderr } = await startFails({ ports, data_dir: join(directory, `data-${name}`) })
      assert.match(stderr, new RegExp(`"127\\.0\\.0\\.1:${port}".* in use`))
      assert.match(stderr, new RegExp(`^hint: .*ports\\.${name}`, 'm'))
      assert.ok(!existsSync(join(directory, `data-${name}`)), 'the failed start removed its data directory')
    } finally {
      taken.close()
    }
  })
}

test('agent rejects a data directory that is a file', async () => {
  const path = write('occupied', 'a file')
  const { stderr } = await startFails({ data_dir: path })
  assert.match(stderr, /data directory ".*occupied": /)
  assert.match(stderr, /^hint: .*data_dir/m)
  assert.equal(readFileSync(path, 'utf8'), 'a file')
})

test('agent and validate reject the data directory of a Consul server, and write nothing there', async () => {
  for (const log of ['raft.db', 'wal']) {
    const path = join(directory, `consul-${log}`)
    mkdirSync(join(path, 'raft'), { recursive: true })
    writeFileSync(join(path, 'raft', log), '')
    const started = await startFails({ data_dir: path })
    const validated = await runProgram(['validate', join(directory, 'server.json')])
    assert.equal(validated.code, 1)
    for (const { stderr } of [started, validated])
      assert.match(stderr, /Consul server.*docs\/guides\/migrate-from-consul\.md/)
    assert.deepEqual(readdirSync(path), ['raft'])
  }
})

test('agent rejects a data directory that is not writable', async () => {
  const path = join(directory, 'locked')
  mkdirSync(path)
  chmodSync(path, 0o500)
  // Root can write anywhere, so use a path that no user can write.
  const isRoot = process.getuid?.() === 0
  const { stderr } = await startFails({ data_dir: isRoot ? '/proc/hanse-data' : join(path, 'data') })
  assert.match(stderr, /data directory ".*": /)
  assert.match(stderr, /^hint: .*data_dir/m)
})

/** Creates a data directory with a store that a server wrote and closed. */
async function usedDirectory(): Promise<{ path: string; store: string; data: string }> {
  const server = await ServerProcess.start()
  assert.equal((await server.ask('PUT', '/v1/kv/kept', { body: 'x'.repeat(50_000) })).status, 200)
  await server.stop({ keepFiles: true })
  return {
    path: server.directory,
    data: join(server.directory, 'data'),
    store: join(server.directory, 'data', 'store', 'store.db'),
  }
}

const DAMAGES: readonly { what: string; damage(bytes: Buffer): Buffer; says: RegExp }[] = [
  {
    what: 'with flipped bytes in its pages',
    damage: (bytes) => {
      const damaged = Buffer.from(bytes)
      for (let at = 4096; at < damaged.length; at += 1024) damaged[at] = (damaged[at] ?? 0) ^ 0xff
      return damaged
    },
    says: /Cannot read store ".*store\.db": it is damaged \(/,
  },
  {
    what: 'that is not a database',
    damage: () => Buffer.alloc(8192, 'x'),
    says: /it is damaged \(the file is not a database/,
  },
  { what: 'that was truncated', damage: (bytes) => bytes.subarray(0, 5000), says: /it is damaged \(/ },
  {
    what: 'from a newer version',
    damage: (bytes) => {
      const newer = Buffer.from(bytes)
      newer.writeUInt32BE(99, 60)
      return newer
    },
    says: /it has format 99, but this version of Hanse supports format 2; nothing was changed/,
  },
]

for (const { what, damage, says } of DAMAGES) {
  test(`agent rejects a store ${what}, and does not modify it`, async () => {
    const { path, store, data } = await usedDirectory()
    try {
      const damaged = damage(readFileSync(store))
      writeFileSync(store, damaged)
      const { stderr } = await startFails({ data_dir: data })
      assert.match(stderr, says)
      assert.match(stderr, /^hint: /m)
      assert.ok(readFileSync(store).equals(damaged), 'the file is unchanged')
    } finally {
      rmSync(path, { recursive: true, force: true })
    }
  })
}

test('agent rejects a data directory that another server is using', async () => {
  const server = await ServerProcess.start()
  try {
    const { stderr } = await startFails({ data_dir: join(server.directory, 'data') })
    assert.match(stderr, /it is in use by .*\d/)
    assert.equal((await server.ask('PUT', '/v1/kv/still', { body: 'works' })).status, 200)
  } finally {
    await server.stop()
  }
  assert.match(server.output, /stopped by SIGTERM: stopping\n(.*\n)*.*agent: stopped\n/)
})

/** A clock that is `days` behind the system clock. */
const daysAgo = (days: number) => ({
  clock: { ...systemClock, wallMs: () => systemClock.wallMs() - days * DAY_MS },
})
const NOW = daysAgo(0)

function authority(when = NOW): PemCertAndKey {
  return createCertificateAuthority({ days: 3650 }, when)
}

function certificate(ca: PemCertAndKey, when = NOW): PemCertAndKey {
  const dnsNames = ['server.dc1.consul', 's1.server.dc1.consul', 'localhost']
  const commonName = 'server.dc1.consul'
  return createCertificate({ ca, commonName, dnsNames, days: 30, serverAuth: true, clientAuth: true }, when)
}

interface Identity {
  readonly ca: PemCertAndKey
  readonly cert: PemCertAndKey
  readonly key?: string
}

function tls({ ca, cert, key = cert.keyPem }: Identity): Settings {
  return {
    tls: {
      internal_rpc: {
        ca_file: write('ca.pem', ca.certPem),
        cert_file: write('cert.pem', cert.certPem),
        key_file: write('key.pem', key),
        verify_incoming: true,
        verify_outgoing: true,
        verify_server_hostname: true,
      },
    },
  }
}

test('agent rejects an expired certificate', async () => {
  const longAgo = daysAgo(365)
  const ca = authority(longAgo)
  const { stderr } = await startFails(tls({ ca, cert: certificate(ca, longAgo) }))
  assert.match(stderr, /cannot use certificate ".*cert\.pem" of ".*": expired at \d{4}-/)
  assert.match(stderr, /^hint: create a new certificate with: hanse tls cert create/m)
})

test('agent rejects a certificate from another CA', async () => {
  const { stderr } = await startFails(tls({ ca: authority(), cert: certificate(authority()) }))
  assert.match(stderr, /cannot use certificate ".*cert\.pem": signed by ".*", not by a CA in ".*ca\.pem"/)
  assert.match(stderr, /^hint: /m)
})

test('agent rejects a key that does not match the certificate, and does not print it', async () => {
  const ca = authority()
  const other = certificate(ca)
  const { stderr } = await startFails(tls({ ca, cert: certificate(ca), key: other.keyPem }))
  assert.match(stderr, /cannot use private key ".*key\.pem" with certificate ".*cert\.pem"/)
  assert.doesNotMatch(stderr, /PRIVATE KEY/)
})

test('agent rejects an invalid or missing certificate file', async () => {
  const ca = authority()
  const settings = tls({ ca, cert: certificate(ca) })
  write('cert.pem', 'nothing of the kind')
  assert.match((await startFails(settings)).stderr, /cannot read ".*cert\.pem": no "CERTIFICATE" PEM block/)
  rmSync(join(directory, 'cert.pem'))
  const { stderr } = await startFails(settings)
  assert.match(stderr, /cert_file ".*cert\.pem": /)
  assert.match(stderr, /^hint: check that cert_file is the path of a readable file/m)
})

test('agent rejects an unwritable pid file, and leaves no pid file after a failed start', async () => {
  const unwritable = await startFails({ pid_file: join(directory, 'none', 'pid') })
  assert.match(unwritable.stderr, /none\/pid": /)
  const pidFile = join(directory, 'pid')
  await startFails({ pid_file: pidFile, data_dir: write('no-directory', '') })
  assert.ok(!existsSync(pidFile))
})

test("a second start with the same configuration does not touch the running server's pid file", async (context) => {
  const pidFile = join(directory, 'new', 'running.pid')
  // The pid file's directory does not exist until the server creates its data directory.
  const server = await ServerProcess.start({ pid_file: pidFile, data_dir: join(directory, 'new', 'data') })
  context.after(() => server.stop())
  const { stderr } = await fails(join(server.directory, 'server.json'))
  assert.match(stderr, /it is in use by process \d+/)
  assert.equal(readFileSync(pidFile, 'utf8'), `${server.pid}\n`)
  await server.stop()
  assert.ok(!existsSync(pidFile))
})

test('agent -dev leaves nothing behind when it cannot start', async () => {
  const taken = createServer().listen(0, '127.0.0.1')
  await once(taken, 'listening')
  const address = taken.address()
  const port = typeof address === 'object' && address !== null ? address.port : 0
  const scratch = join(directory, 'tmp')
  mkdirSync(scratch)
  try {
    const ports = ['-http-port=0', '-dns-port=0', '-serf-lan-port=0', '-serf-wan-port=-1', `-server-port=${port}`]
    const { code, stderr } = await runProgram(['agent', '-dev', ...ports], { TMPDIR: scratch })
    assert.equal(code, 1)
    assert.match(stderr, /in use/)
    assert.deepEqual(readdirSync(scratch), [])
  } finally {
    taken.close()
  }
})
