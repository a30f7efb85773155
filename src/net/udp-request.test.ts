/**
 * UDP requests to real sockets and to unreachable addresses.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { test } from 'node:test'
import { errorCodeOf } from '#base'
import { udpRequest } from './udp-request.ts'

const bytes = Buffer.from('?')

test('udpRequest() returns the matching datagram, and undefined once its signal aborts', async () => {
  const server = createSocket('udp4')
  server.bind(0, '127.0.0.1')
  await once(server, 'listening')
  const address = { host: '127.0.0.1', port: server.address().port }
  server.once('message', (_, from) => {
    for (const text of ['other', 'answer']) server.send(text, from.port, from.address)
  })
  const isAnswer = (received: Buffer) => received.toString() === 'answer'
  const answer = await udpRequest(address, { bytes, isResponse: isAnswer, signal: new AbortController().signal })
  assert.equal(answer?.toString(), 'answer')
  const limit = new AbortController()
  server.once('message', () => limit.abort())
  assert.equal(await udpRequest(address, { bytes, signal: limit.signal }), undefined)
  assert.equal(await udpRequest(address, { bytes, signal: limit.signal }), undefined)
  server.close()
})

test('udpRequest() rejects when the address cannot be resolved', async () => {
  const { signal } = new AbortController()
  // A label this long is invalid, so resolution fails without any DNS query.
  const nowhere = { host: 'x'.repeat(64), port: 53 }
  await assert.rejects(udpRequest(nowhere, { bytes, signal }), (error) => errorCodeOf(error) === 'ENOTFOUND')
})
