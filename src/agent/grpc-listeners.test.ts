/**
 * Tests gRPC ports that cannot be bound: only an explicitly configured port prevents startup.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogSink } from '#base'
import { netError } from '#net'
import { loadConfig } from './config/load.ts'
import { firstTcpPort, openGrpcPorts } from './listeners.ts'

const inUse = async ({ port = 0, setting = '' }) => {
  throw netError('LISTEN_IN_USE', { address: `127.0.0.1:${port}`, setting })
}

function opened(settings: string) {
  const lines: string[] = []
  const log = new LogSink({ level: 'info', json: false, write: (line) => void lines.push(line) }).logger('test')
  const base = 'server = true\nbootstrap = true\ndata_dir = "/d"\nbind_addr = "127.0.0.1"\n'
  const { config } = loadConfig({ args: ['-hcl', `${base}${settings}`] })
  return { lines, ports: openGrpcPorts(config, { listen: inUse }, log) }
}

test('a server starts without its default gRPC port if the port is in use, and logs a hint', async () => {
  const { lines, ports } = opened('')
  assert.deepEqual(await ports, { grpc: [], grpcTls: [] })
  assert.match(lines.join(''), /127\.0\.0\.1:8503.*in use.*set ports\.grpc_tls to a free port/)
})

test('a server fails to start if an explicitly configured gRPC port is in use', async () => {
  await assert.rejects(opened('ports { grpc_tls = 8503 }').ports, { code: 'LISTEN_IN_USE' })
  await assert.rejects(opened('ports { grpc = 8502 }').ports, { code: 'LISTEN_IN_USE' })
})

test('the default gRPC port is not opened if the configuration assigns it to another listener', async () => {
  const { lines, ports } = opened('ports { http = 8503 }')
  assert.deepEqual([await ports, lines], [{ grpc: [], grpcTls: [] }, []])
})

test('firstTcpPort() returns the port of the first address that has one', () => {
  assert.equal(firstTcpPort(['unix:///run/grpc', '[::1]:8502', '127.0.0.1:1']), 8502)
  assert.equal(firstTcpPort([]), -1)
})
