/**
 * Tests which problems count as consequences if they arrive only as text.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findRootCauses, type Symptom } from './root-causes.ts'

const problem = (code: string, text = '', more: Partial<Symptom> = {}) => ({ code, text, datacenter: 'dc1', ...more })

function causesOf(...problems: readonly Symptom[]) {
  const causes = findRootCauses(problems, (each) => each)
  return problems.map((each) => causes.get(each) ?? '')
}

test('a chain of consequences leads to its root cause', () => {
  const outdated = problem('SERVER_OUTDATED', 'Server "s1" has lost')
  const behind = problem('PROXY_BEHIND', 'These proxies use an outdated server')
  const withDisk = (text: string) => causesOf(behind, outdated, problem('DISK_FULL', text))
  assert.deepEqual(withDisk('Server "s1": full. It holds the data of etcd'), ['DISK_FULL', 'DISK_FULL', ''])
  assert.deepEqual(withDisk('Server "s2": full. It holds the data of etcd'), ['SERVER_OUTDATED', '', ''])
  assert.deepEqual(withDisk('Server "s1": full'), ['SERVER_OUTDATED', '', ''])
})

test('a problem with a cause of its own is no consequence', () => {
  const backups = ['ENOSPC', 'AccessDenied'].map((reason) => problem('BACKUP_LATE', reason))
  assert.deepEqual(causesOf(problem('DISK_FULL'), ...backups), ['', 'DISK_FULL', ''])
  const pod = problem('SERVER_POD_DOWN', '', { subject: 'pod s1' })
  const silent = ['s1', 's2'].map((name) => problem('SERVER_SILENT', `Server "${name}" gossips`))
  assert.deepEqual(causesOf(pod, ...silent), ['', 'SERVER_POD_DOWN', ''])
  const failed = ['"s1" at 10.0.0.1:8300', '"s1" at 10.0.0.1:8300, "s2" at 10.0.0.2:8300'].map((names) =>
    problem('SERVER_FAILED', `Failed servers in datacenter "dc1": ${names}`),
  )
  assert.deepEqual(causesOf(pod, ...failed), ['', 'SERVER_POD_DOWN', ''])
  const tasks = ['No path to datacenter', 'cannot connect to vault:8200'].map((text) => problem('TASK_FAILING', text))
  assert.deepEqual(causesOf(problem('DATACENTER_SILENT'), ...tasks), ['', 'DATACENTER_SILENT', ''])
  const certificates = ['aa', 'bb', undefined].map((endsWith) => problem('CERTIFICATE_ENDS', '', { endsWith }))
  assert.deepEqual(causesOf(problem('CA_ENDS', '', { keyId: 'aa' }), ...certificates), ['', 'CA_ENDS', '', ''])
})

test('of problems that explain each other, the first is the root cause', () => {
  const failures = ['10.0.0.1', '10.0.0.1', '10.0.0.2', '10.0.0.1'].map((host) =>
    problem('GATEWAY_UNREACHABLE', `cannot connect to "${host}:8443"`),
  )
  assert.deepEqual(causesOf(...failures), ['', 'GATEWAY_UNREACHABLE', '', 'GATEWAY_UNREACHABLE'])
})
