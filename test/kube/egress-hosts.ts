/**
 * The program of the machine that egress.test.ts calls: the name server of `zone.json`, and an HTTPS server that responds
 * with its address and the request's host.
 */
import { readFileSync, watch } from 'node:fs'
import { createServer } from 'node:https'
import { serveZone } from '../support/dns-zone.ts'

const zone: Record<string, string> = {}
const load = () => Object.assign(zone, JSON.parse(readFileSync('zone.json', 'utf8') || '{}'))
load()
watch('zone.json', load)
await serveZone(process.argv[2]!, 53, zone)
createServer({ cert: readFileSync('outside.pem'), key: readFileSync('outside-key.pem') }, (request, response) =>
  response.end(`${request.socket.localAddress} ${request.headers.host}`),
).listen(443, '0.0.0.0')
