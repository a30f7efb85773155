/**
 * Reports reconcile failures and recoveries as Kubernetes Events, shown by `kubectl describe` and `kubectl get events`.
 */
import { createHash } from 'node:crypto'
import { type Clock, errorMessageOf, HanseError, type Logger } from '#base'
import type { KubeApi, KubeObject, KubeResourceType, ObjectMeta } from '../api/kube-api.ts'
import { EVENTS, formatKubeTimestamp } from '../api/resources.ts'

const COMPONENT = 'hanse-controller'
/** Separates the problem from the hint in a message. */
const HINT_SEPARATOR = '; remedy: '
/** Kubernetes' limit on the length of an Event message. */
const MAX_MESSAGE_CHARACTERS = 1_000

interface Event extends KubeObject {
  readonly type?: string
  readonly count?: number
  readonly firstTimestamp?: string
}

/** The object that an event is about. */
export interface EventInvolvedObject {
  readonly resource: KubeResourceType
  readonly metadata: Pick<ObjectMeta, 'name' | 'namespace' | 'uid'>
}

export interface EventsDependencies {
  readonly api: KubeApi
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Reports that a reconcile task is failing or, if `problem` is undefined, that it has recovered.
 *
 * Each task has a single Kubernetes Event with its current state. `firstTimestamp` is when any controller replica first
 * saw the failure, and `lastTimestamp` is when the failure was last seen.
 */
export async function reportTaskEvent(
  { resource, metadata }: EventInvolvedObject,
  task: string,
  problem: unknown,
  { api, clock, log }: EventsDependencies,
): Promise<void> {
  const { namespace = 'default', name, uid } = metadata
  const eventName = `${name}.${createHash('sha256').update(`${resource.kind} ${task}`).digest('hex').slice(0, 16)}`
  const now = formatKubeTimestamp(clock.wallMs())
  const type = problem === undefined ? 'Normal' : 'Warning'
  try {
    const before = await api.get<Event>(EVENTS, eventName, namespace)
    if (problem === undefined && before?.type !== 'Warning') return
    await api.apply<KubeObject & Readonly<Record<string, unknown>>>(EVENTS, {
      metadata: { name: eventName, namespace },
      involvedObject: {
        apiVersion: resource.group === '' ? resource.version : `${resource.group}/${resource.version}`,
        kind: resource.kind,
        name,
        namespace,
        ...(uid === undefined ? {} : { uid }),
      },
      type,
      reason: problem instanceof HanseError ? camelCase(problem.code) : problem === undefined ? 'Right' : 'Failed',
      message: messageFor(task, problem),
      source: { component: COMPONENT },
      firstTimestamp: before?.type === type ? before.firstTimestamp : now,
      lastTimestamp: now,
      count: before?.type === type ? (before.count ?? 0) + 1 : 1,
    })
  } catch (error) {
    log.debug('failed to write a Kubernetes Event', { error: errorMessageOf(error) })
  }
}

function messageFor(task: string, problem: unknown): string {
  const hint = problem instanceof HanseError && problem.hint ? `${HINT_SEPARATOR}${problem.hint}` : ''
  const text = problem === undefined ? 'reconciled' : `${errorMessageOf(problem)}${hint}`
  return `${task}: ${text}`.slice(0, MAX_MESSAGE_CHARACTERS)
}

/** Parses an Event message into the task name, the problem and the hint. */
export function parseEventMessage(message: string): {
  readonly task: string
  readonly text: string
  readonly hint?: string
} {
  const [task = ''] = message.split(': ')
  const [text = '', hint] = message.slice(task.length + 2).split(HINT_SEPARATOR)
  return { task, text, ...(hint === undefined ? {} : { hint }) }
}

const camelCase = (code: string): string =>
  code.replace(/(^|_)([A-Z])([A-Z]*)/g, (_, __, first, rest) => first + rest.toLowerCase())
