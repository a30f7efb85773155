/**
 * The controller's reconcile tasks for federation trust: detecting that another datacenter was promoted to primary,
 * inviting the declared members, and updating Secrets during credential rotations.
 */
import { MINUTE_MS, sleep } from '#base'
import type { LeaderTasks } from '../leader-tasks.ts'
import { hasExternalServers, meetsFederationPrerequisites } from '../settings.ts'
import { DeclaredMemberReconciler } from './declared-members.ts'
import { SecretRotationReconciler } from './rotated-secrets.ts'

/** Poll interval. Polling is needed because the servers send no notification of a promotion or a rotation. */
const POLL_MS = 5_000
/** A shorter poll interval during a rotation, because each step may be waiting for the controller. */
const ROTATION_POLL_MS = 500

/**
 * Starts the tasks that track the primary and update rotated Secrets.
 * @param writeFederationSecret - brings the federation secret up to date, if the release has one
 */
export function startTrustTasks(tasks: LeaderTasks, writeFederationSecret: () => Promise<void>): void {
  const { settings, servers, dependencies } = tasks
  if (!meetsFederationPrerequisites(settings) && !hasExternalServers(settings)) return
  tasks.start('the name of the primary', POLL_MS, async () => {
    await tasks.localAclReady.promise
    await tasks.primary.refresh(servers.as('local'))
  })
  if (hasExternalServers(settings)) return
  startDeclaredMembersTask(tasks)
  const rotated = new SecretRotationReconciler(settings, {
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
    // Run as soon as login works. Waiting for ACL setup could deadlock: if the management token has been revoked, the
    // setup fails until this task replaces the token.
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

function startDeclaredMembersTask(tasks: LeaderTasks): void {
  const { settings, secrets, dependencies } = tasks
  const members = new DeclaredMemberReconciler(settings, {
    ...dependencies,
    secrets,
    component: () => tasks.servers.as('local'),
    management: () => tasks.management(),
  })
  const run = async () => {
    await tasks.localAclReady.promise
    if (tasks.primary.isHere) await members.reconcile()
  }
  // Without members, the task still revokes the invitations of those that were removed. It retries no faster than it
  // polls, because most problems last until a person acts, and each refused attempt is written to the audit log.
  const task = tasks.start('declared members', settings.members.length > 0 ? POLL_MS : MINUTE_MS, run, POLL_MS)
  tasks.primary.onChange(() => task.trigger())
}
