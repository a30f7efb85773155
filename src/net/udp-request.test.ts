/** Datagrams to real sockets, and to where there is no way. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { test } from 'node:test'
import { codeOf } from '#base'
import { udpRequest } from './udp-request.ts'

const bytes = Buffer.from('?')

test('udpRequest() gives the datagram that is the answer, and undefined once nobody waits any more', async () => {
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

test('udpRequest() rejects where this machine has no way to the address', async () => {
  const { signal } = new AbortController()
  // No name has so long a part: that is known without a question to anybody.
  const nowhere = { host: 'x'.repeat(64), port: 53 }
  await assert.rejects(udpRequest(nowhere, { bytes, signal }), (error) => codeOf(error) === 'ENOTFOUND')
})
