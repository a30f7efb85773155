/**
 * Runs the clients and servers of the Go module in go/.
 */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { promisify } from 'node:util'
import { eventually } from '../../support/eventually.ts'
import { type Application, LOOPBACK, type Observation } from './exchange.ts'

const PEER = process.env.HANSE_GO_PEER ?? 'go-peer'

/** Returns an application for one of the module's servers. */
export const goServer = (name: string, protocol: Application['protocol'], server: string): Application => ({
  name,
  protocol,
  start(port, bed) {
    bed.programs.start(name, [PEER, server, String(port)])
    return eventually(`${name} listens`, async () => {
      const socket = connect(port, LOOPBACK)
      await once(socket, 'connect')
      socket.destroy()
    })
  },
})

/** Runs one case of one of the module's clients. */
export const goClient = async (client: string, port: number, name: string): Promise<Observation> =>
  JSON.parse((await promisify(execFile)(PEER, [client, String(port), name])).stdout)
