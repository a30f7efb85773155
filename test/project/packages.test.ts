/**
 * Tests the automatic package installation of scripts/packages.mjs with the real npm, on local packages.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { root } from './checkout.ts'

test('installs the build tools even if npm is configured to omit development dependencies', (t) => {
  const project = mkdtempSync(join(tmpdir(), 'hanse-packages-'))
  t.after(() => rmSync(project, { recursive: true, force: true }))
  for (const directory of ['scripts', 'tool']) mkdirSync(join(project, directory))
  for (const script of ['scripts/packages.mjs', 'scripts/processes.mjs']) {
    copyFileSync(join(root, script), join(project, script))
  }
  const tool = { name: 'tool', version: '1.0.0', dev: true }
  const manifest = { name: 'project', devDependencies: { tool: 'file:tool' } }
  const packages = { '': manifest, 'node_modules/tool': { resolved: 'tool', link: true }, tool }
  const files = {
    'package.json': JSON.stringify(manifest),
    'package-lock.json': JSON.stringify({ lockfileVersion: 3, packages }),
    'tool/package.json': JSON.stringify(tool),
    'scripts/envoy-messages.mjs': 'export function ensureEnvoyMessages() {}',
    'install.mjs': "await (await import('./scripts/packages.mjs')).ensurePackages()",
  }
  for (const [path, text] of Object.entries(files)) writeFileSync(join(project, path), text)

  const env = { ...process.env, NODE_ENV: 'production', npm_config_omit: 'dev', npm_config_offline: 'true' }
  execFileSync(process.execPath, ['install.mjs'], { cwd: project, env, stdio: 'pipe' })
  assert.ok(existsSync(join(project, 'node_modules', 'tool', 'package.json')))
})
