/**
 * Reloading a real server: every reload logs the settings that require a restart, until they are reverted.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { ServerProcess } from './server-process.ts'

test('a reload with a script check that requires a restart is rejected, and the old configuration remains', async (context) => {
  const server = await ServerProcess.start({ service: { name: 'web', port: 1 } })
  context.after(() => server.stop())
  const file = join(server.directory, 'server.json')
  const settings = JSON.parse(readFileSync(file, 'utf8'))
  const service = { name: 'web', port: 2, check: { args: ['true'], interval: '1s' } }
  const program = { enable_local_script_checks: true, service }
  writeFileSync(file, JSON.stringify({ ...settings, ...program, log_level: 'error' }))
  const { status, text } = await server.ask('PUT', '/v1/agent/reload')
  assert.deepEqual([status, /^Cannot load "web": it has a script check/.test(text)], [500, true], text)
  assert.equal(JSON.parse((await server.ask('GET', '/v1/agent/service/web')).text).Port, 1)
  writeFileSync(file, JSON.stringify({ ...settings, service: { name: 'web', port: 3 } }))
  assert.equal((await server.ask('PUT', '/v1/agent/reload')).status, 200)
  assert.match(server.output, /configuration reloaded: applied=services/)
})

test('each reload logs the settings that require a restart, including those from earlier reloads', async (context) => {
  const server = await ServerProcess.start({})
  context.after(() => server.stop())
  const file = join(server.directory, 'server.json')
  const settings = JSON.parse(readFileSync(file, 'utf8'))
  /** Reloads with additional settings and returns the new log output. */
  const reload = async (more: object) => {
    const before = server.output.length
    writeFileSync(file, JSON.stringify({ ...settings, ...more }))
    const { status, text } = await server.ask('PUT', '/v1/agent/reload')
    assert.equal(status, 200, text)
    const said = () => server.output.slice(before)
    await eventually('the configuration is reloaded', () => said().includes('configuration reloaded'))
    return said()
  }
  const waits = /changed setting requires a restart to take effect: setting=disableCoordinates/
  assert.match(await reload({ disable_coordinates: true }), waits)
  assert.match(await reload({ disable_coordinates: true, log_level: 'debug' }), waits)
  assert.doesNotMatch(await reload({ log_level: 'debug' }), waits)
})
