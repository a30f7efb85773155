/**
 * Starts an Envoy with a release's own `hanse connect envoy`, and so with the bootstrap that its users' Envoys have.
 */
import assert from 'node:assert/strict'
import { HttpClient } from '#client'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, type Envoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import type { Programs } from '../support/programs.ts'
import { POD_NODE } from './mesh-data.ts'
import { type Release, releasedProgram } from './released.ts'

const ENVOY_FLAGS = ['--concurrency', '1', '--log-level', 'warning']

/** Starts the Envoy of a pod, and waits until it is ready. */
export async function startReleasedEnvoy(
  programs: Programs,
  release: Release,
  { client }: Datacenter,
  id: string,
): Promise<Envoy> {
  const [port] = await findFreePorts(1)
  const address = `127.0.0.1:${port}`
  const flags = ['-proxy-id', id, '-node-name', POD_NODE, '-admin-bind', address, '-envoy-binary', ENVOY]
  const command = [releasedProgram(release), 'connect', 'envoy', ...flags, '--', ...ENVOY_FLAGS]
  const program = programs.start(`Envoy of ${id}`, command, { env: { CONSUL_HTTP_ADDR: client.address } })
  const admin = new HttpClient({ address })
  const hasSettled = async () => !program.running || (await admin.request('GET', '/ready')).status === 200
  await eventually(`${program.name} is ready`, hasSettled, { timeoutMs: 60_000 })
  assert.ok(program.running, program.output)
  return { program, admin }
}
