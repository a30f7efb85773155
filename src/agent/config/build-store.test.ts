/**
 * Tests the store settings: which engine they select, and the message for each invalid combination.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorMessageOf } from '#base'
import { loadConfig } from './load.ts'

const load = (text: string, ...args: string[]) =>
  loadConfig({ args: ['-server', '-bind', '10.0.0.1', '-hcl', text, ...args] }).config.store
const stored = (text: string) => load(`data_dir = "/d"\n${text}`)

const MEANINGS = [
  { text: '', kind: 'sqlite' },
  { text: 'bootstrap_expect = 1', kind: 'sqlite' },
  { text: 'bootstrap_expect = 1 retry_join = ["10.0.0.2"]', kind: 'sqlite' },
  { text: 'retry_join = ["10.0.0.2"]', kind: 'own-etcd', bootstrapServers: 0 },
  { text: 'bootstrap_expect = 3', kind: 'own-etcd', bootstrapServers: 3 },
  { text: 'store { engine = "etcd" }', kind: 'own-etcd', bootstrapServers: 1 },
  {
    text: 'store { engine = "etcd" } bootstrap_expect = 1 retry_join = ["10.0.0.2"]',
    kind: 'own-etcd',
    bootstrapServers: 1,
  },
  {
    text: 'store { engine = "etcd" } bootstrap = true retry_join = ["10.0.0.2"]',
    kind: 'own-etcd',
    bootstrapServers: 1,
  },
  { text: 'store { engine = "etcd" } retry_join = ["10.0.0.2"]', kind: 'own-etcd', bootstrapServers: 0 },
  { text: 'store { engine = "etcd" } start_join = ["10.0.0.2"]', kind: 'own-etcd', bootstrapServers: 0 },
  { text: 'store { etcd { endpoints = ["https://10.0.0.9:2379"] } }', kind: 'named-etcd' },
]
for (const { text, ...expected } of MEANINGS) {
  test(`the store of "${text}" is ${expected.kind} ${expected.bootstrapServers ?? ''}`, () => {
    const store = stored(text)
    assert.deepEqual({ ...expected }, Object.fromEntries(Object.entries(store).filter(([key]) => key in expected)))
  })
}

test('the managed etcd has default settings and a per-datacenter key prefix', () => {
  assert.deepEqual(stored('datacenter = "dc7"\nbootstrap_expect = 3'), {
    kind: 'own-etcd',
    chosen: false,
    prefix: 'hanse/dc7/',
    binary: 'etcd',
    bootstrapServers: 3,
    advertiseHost: '',
    clientPort: 2379,
    peerPort: 2380,
  })
})

const WRONG = [
  { text: 'engine = "raft"', says: '"raft" is neither "sqlite" nor "etcd"' },
  { text: 'engine = "sqlite" etcd { endpoints = ["http://10.0.0.1:2379"] }', says: 'multiple servers require etcd' },
  { text: 'etcd { endpoints = ["10.0.0.1:2379"] }', says: '"10.0.0.1:2379" is not a URL such as' },
  { text: 'etcd { endpoints = ["ftp://10.0.0.1:2379"] }', says: 'is not a URL such as' },
  { text: 'etcd { endpoints = ["https://10.0.0.1"] }', says: 'is not a URL such as' },
  { text: 'etcd { endpoints = ["https://10.0.0.1:2379/v3"] }', says: 'is not a URL such as' },
  { text: 'etcd { endpoints = ["https://u:p@10.0.0.1:2379"] }', says: 'is not a URL such as' },
  {
    text: 'etcd { endpoints = ["https://a:1", "http://b:1"] }',
    says: 'must use the same scheme, either "https:" or "http:"',
  },
  {
    text: 'etcd { endpoints = ["https://a:1"] cert_file = "/c" }',
    says: 'cert_file and key_file must be set together',
  },
  { text: 'etcd { endpoints = ["https://a:1"] key_file = "/k" }', says: 'cert_file and key_file must be set together' },
  {
    text: 'etcd { endpoints = ["http://a:1"] cert_file = "/c" key_file = "/k" }',
    says: 'certificates require "https:" endpoints',
  },
  { text: 'etcd { endpoints = ["http://a:1"] ca_file = "/c" }', says: 'certificates require "https:" endpoints' },
  { text: 'engine = "etcd" etcd { ca_file = "/c" }', says: 'applies only to an external etcd' },
  { text: 'etcd { endpoints = ["https://a:1"] prefix = "x" }', says: 'must end with a slash and not begin with one' },
  { text: 'etcd { endpoints = ["https://a:1"] prefix = "/x/" }', says: 'must end with a slash and not begin with one' },
  { text: 'engine = "etcd" etcd { client_port = 0 }', says: 'client_port" at flag -hcl:2: 0 is not a valid port' },
  { text: 'engine = "etcd" etcd { peer_port = 65536 }', says: 'peer_port" at flag -hcl:2: 65536 is not a valid port' },
  {
    text: 'engine = "etcd" etcd { client_port = 2380 }',
    says: '2380 is also the client_port',
  },
  { text: 'engine = "etcd" etcd { advertise_host = "https://a" }', says: 'is neither an IP address nor a DNS name' },
  { text: 'engine = "etcd" etcd { advertise_host = "a b" }', says: 'is neither an IP address nor a DNS name' },
]
for (const { text, says } of WRONG) {
  test(`"store { ${text} }" is rejected`, () => {
    assert.throws(
      () => stored(`store { ${text} }`),
      (error) => {
        assert.ok(errorMessageOf(error).includes(says), errorMessageOf(error))
        assert.doesNotMatch(errorMessageOf(error), /u:p@/)
        return true
      },
    )
  })
}

test('sqlite is rejected for multiple servers, and etcd is rejected with -dev', () => {
  assert.throws(() => stored('bootstrap_expect = 3\nstore { engine = "sqlite" }'), /multiple servers require etcd/)
  assert.throws(
    () => loadConfig({ args: ['-dev', '-hcl', 'store { engine = "etcd" }'] }),
    /-dev keeps its data in memory/,
  )
})
