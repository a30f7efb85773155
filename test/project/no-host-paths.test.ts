/**
 * Checks that no project file contains machine-specific paths or hosts, and shows on synthetic files that the check can
 * fail.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { projectFiles, root } from './checkout.ts'
import { hostPathViolations } from './no-host-paths.ts'

/** A checkout directly under the root (`/src`) would match many legitimate paths. */
const MIN_OWN_SEGMENTS = 2

test('no project file contains a machine-specific path or a registry host', () => {
  const texts = projectFiles().map((path) => [path, readFileSync(join(root, path))] as const)
  const tree = new Map(
    texts.filter(([, bytes]) => !bytes.includes(0)).map(([path, bytes]) => [path, bytes.toString('utf8')]),
  )
  assert.ok(tree.size > 0)
  const own = root.split('/').length > MIN_OWN_SEGMENTS ? [root] : []
  assert.deepEqual(hostPathViolations(tree, own), [])
})

const violations = (text: string) => hostPathViolations(new Map([['docs/a.md', text]]), ['/opt/checkout/x']).length

test('hostPathViolations() reports home directories, the checkout path and registry hosts', () => {
  assert.equal(violations('see /home/anna/notes'), 1)
  assert.equal(violations('("/root/.npmrc")'), 1)
  assert.equal(violations('file:///work/main'), 1)
  assert.equal(violations('in /opt/checkout/x/src'), 1)
  assert.equal(violations('"resolved": "https://registry.npmjs.org/a/-/a-1.tgz"'), 1)
})

test('hostPathViolations() accepts system paths, URL paths and project paths', () => {
  assert.equal(violations('/usr/bin/env /tmp/x /etc/hanse docs/work/a ./home/b $HOME/work/c'), 0)
  assert.equal(violations('https://example.com/root/x and /v1/agent/connect/ca/roots'), 0)
})
