/**
 * Saturates a server's HTTP API from a separate process until the parent stops it. Takes the port as its argument,
 * reports `ready`, and finally reports the responses per second.
 *
 * Half of the connections request a list of 500 instances; the other half request a list that must be filtered again
 * each time.
 */
import { LARGE_SERVICE } from '../support/fill-server.ts'
import { type Connection, load, open } from '../support/http-load.ts'

const CONNECTIONS = 16
const SLICE_MS = 250

const port = Number(process.argv[2])
const path = `/v1/health/service/${LARGE_SERVICE}`
const filter = encodeURIComponent('Service.Meta.version != "9" and Node.Node matches "node-.*7"')
const connections: readonly Connection[] = [
  ...(await open(port, path, CONNECTIONS)),
  ...(await open(port, `${path}?consistent&filter=${filter}`, CONNECTIONS)),
]
let stopped = false
process.on('message', () => {
  stopped = true
})
process.send?.('ready')
const begin = performance.now()
let answers = 0
while (!stopped) answers += await load(connections, SLICE_MS)
process.send?.((answers * 1000) / (performance.now() - begin))
for (const connection of connections) connection.close()
