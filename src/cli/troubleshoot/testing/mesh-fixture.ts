/**
 * Test fixture: runs CLI commands against a real server, and runs its services' sidecars in this process.
 */
import type { TestContext } from 'node:test'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { HttpClient } from '#client'
import { CONFIG_GRACE_PERIODS_MS, Sidecar, watchSidecarConfig } from '#proxy'
import type { TestServer } from '../../../../test/support/servers.ts'
import { runCommand } from '../../testing/run-command.ts'

/** Returns a function that runs a command line against a server. Single quotes group words into one argument. */
export const terminalOf = ({ agent }: TestServer, token?: string) => {
  const env = { CONSUL_HTTP_ADDR: agent.ports.http[0] ?? '', CONSUL_HTTP_TOKEN: token }
  return (line: string) => {
    const words = [...line.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, word]) => quoted ?? word ?? '')
    return runCommand(words, { env })
  }
}

/** Runs a service's sidecar in this process until the test ends. */
export function runSidecar(context: TestContext, { agent }: TestServer, id: string, token = ''): void {
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger }
  const sidecar = new Sidecar({ ...dependencies, metrics: new Metrics() })
  const client = new HttpClient({ address: agent.ports.http[0] ?? '', token })
  const ended = new AbortController()
  context.after(() => {
    ended.abort()
    sidecar.close()
    client.close()
  })
  void watchSidecarConfig(id, sidecar, {
    ...dependencies,
    client,
    graceMs: CONFIG_GRACE_PERIODS_MS,
    signal: ended.signal,
  }).catch(() => {})
}
