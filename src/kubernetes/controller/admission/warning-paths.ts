/**
 * The secret paths of the webhooks whose warnings describe a namespace's services. Any pod can post a review for any
 * namespace, and on a managed cluster the API server presents no client certificate, so only a path can identify it.
 *
 * The chart leaves these paths out and the controller writes them, so Helm and Argo CD neither know nor revert them.
 */
import { createHmac } from 'node:crypto'

const SUBJECTS = ['resources', 'services', 'workloads'] as const
export type WarningSubject = (typeof SUBJECTS)[number]

export interface WarningPath {
  readonly subject: WarningSubject
  /** The name of the chart's webhook. */
  readonly webhook: string
  readonly path: string
}

/** Derives the paths from the serving certificate's key, which all replicas share and renew. */
export const warningPathsOf = (keyPem: string): readonly WarningPath[] =>
  SUBJECTS.map((subject) => ({
    subject,
    webhook: `${subject}.warnings.consul.hashicorp.com`,
    path: `/warnings/${createHmac('sha256', keyPem).update(subject).digest('hex').slice(0, 32)}`,
  }))
