/**
 * Runs the sidecar's postStart hook with a real bash, and checks which pods get it.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { SIDECAR_PORTS } from '#base'
import { inject, NO_SERVERS } from './admission.ts'
import { InjectionSettings } from './injection-settings.ts'
import { buildSidecarPostStartHook } from './startup.ts'

const SETTINGS = { nativeSidecars: true, envoyImage: 'envoyproxy/envoy:v1.40.2' }
const podWith = (spec: object = {}) => ({ metadata: { name: 'db' }, spec: { containers: [{ name: 'db' }], ...spec } })

test('the hook ends once Envoy is ready, and at once after a restart of Envoy', async (t) => {
  const statuses = [503, 503, 200]
  const admin = createServer((_, response) => response.writeHead(statuses.shift() ?? 503).end())
  await once(admin.listen({ port: 0, host: '127.0.0.1', signal: t.signal }), 'listening')
  const index = (admin.address() as AddressInfo).port - SIDECAR_PORTS.admin
  t.after(() => rmSync(`/dev/shm/.hanse-envoy-${index}`, { force: true }))
  const hook = buildSidecarPostStartHook(podWith(), index, InjectionSettings.of(SETTINGS))
  const [program = '', ...args] = hook?.exec?.command ?? []
  await promisify(execFile)(program, args)
  assert.deepEqual(statuses, [])
  await promisify(execFile)(program, args)
})

test('a sidecar has either the hook or a startup probe', () => {
  const gatesOf = (changes: object, spec?: object) => {
    const settings = InjectionSettings.of({ ...SETTINGS, ...changes })
    const { injected } = inject(podWith(spec), { settings, servers: () => NO_SERVERS, labelsOf: () => ({}) })
    const { lifecycle, startupProbe } = injected.spec.initContainers?.[1] ?? injected.spec.containers[1] ?? {}
    return [lifecycle?.postStart && 'hook', startupProbe && 'probe'].filter(Boolean).join()
  }
  assert.equal(gatesOf({}), 'hook')
  assert.equal(gatesOf({ envoyImage: 'mirror.example.com/envoyproxy/envoy:v1.40.2' }), 'hook')
  for (const envoyImage of ['envoyproxy/envoy:distroless-v1.40.2', 'example.com/own:1'])
    assert.equal(gatesOf({ envoyImage }), 'probe')
  assert.equal(gatesOf({ nativeSidecars: false }), 'probe')
  assert.equal(gatesOf({}, { hostIPC: true }), 'probe')
  const restarting = (action: string) => ({ containers: [{ name: 'db', restartPolicyRules: [{ action }] }] })
  assert.equal(gatesOf({}, restarting('Restart')), 'hook')
  assert.equal(gatesOf({}, restarting('RestartAllContainers')), 'probe')
})
