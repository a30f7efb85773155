/**
 * The controller's reconcile tasks for federation trust: it follows a promotion, and takes part in rotations.
 */
import { sleep } from '#base'
import type { LeaderTasks } from './leader-tasks.ts'
import { RotatedSecrets } from './rotated-secrets.ts'
import { mayFederate } from './settings.ts'

/** The servers send no notification of a promotion or a rotation. */
const POLL_MS = 5_000
/** Each step of a rotation may be waiting for the controller. */
const ROTATION_POLL_MS = 500

/** @param writeFederationSecret - brings the federation secret up to date, if the release has one */
export function startTrustTasks(tasks: LeaderTasks, writeFederationSecret: () => Promise<void>): void {
  const { settings, servers, dependencies } = tasks
  if (!mayFederate(settings)) return
  tasks.start('the name of the primary', POLL_MS, async () => {
    await tasks.localAclReady.promise
    await tasks.primary.refresh(servers.as('local'))
  })
  const rotated = new RotatedSecrets(settings, {
    ...dependencies,
    secrets: tasks.secrets,
    component: () => servers.as('local'),
    management: () => tasks.management(),
    recovery: () => servers.as('recovery'),
    isPrimary: () => tasks.primary.isHere,
    writeFederationSecret,
  })
  let isAclReady = false
  const task = tasks.start('Secrets during a rotation', POLL_MS, async (signal) => {
    // The ACL setup fails until this task has replaced a revoked management token, so a login must be enough.
    if (!isAclReady && !(await tasks.canLogIn())) return
    if (!(await rotated.reconcile())) return
    await sleep(dependencies.clock, ROTATION_POLL_MS, signal)
    task.trigger()
  })
  const onAclReady = () => {
    isAclReady = true
    task.trigger()
  }
  tasks.localAclReady.promise.then(onAclReady, () => undefined)
}
