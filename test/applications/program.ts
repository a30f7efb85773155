/**
 * Describes a program for the story. Each file in `programs/` exports one as `program`, and has a manifest of its name.
 *
 * The manifest includes a ConfigMap `client` with two scripts, which use the program's own client. `writer` writes IDs
 * forever, and prints `ok ID` once a write is durable, or `failed ID REASON`. `read` prints the stored IDs.
 */
import { type TestImage, testImage } from '../kube/images.ts'
import type { Application, Context } from './application.ts'

/** RabbitMQ, MongoDB and nginx. */
export const SERVER_IMAGE = testImage('hanse-test-servers', import.meta.dirname, '$HANSE_MONGODB_PREFIX')

/** Something that a client observes. In the result, the story replaces pod IPs with pod names. */
export interface Query {
  /** A script for the client's pod, or a function. */
  readonly run: string | ((application: Application) => Promise<string>)
  /** The result without the mesh. A baseline of error messages would prove nothing. */
  readonly expected: RegExp
  /** A slow query is skipped in the phases after enforcement. */
  readonly isSlow?: boolean
}

type Step = (application: Application) => Promise<unknown>

/** The parts of the story that differ between programs. */
export interface Program {
  readonly image: TestImage
  /** The clusters that run the manifest, by default `dc1`. The client always runs in `dc1`. */
  readonly contexts?: readonly Context[]
  /** A script that prints the version. */
  readonly version: string
  /** The program's view of its members. It may take time to converge after a change. */
  readonly members: Query
  /** Once the members have converged, these must return the baseline at the first attempt. */
  readonly queries: Readonly<Record<string, Query>>
  /** The rows that `intention suggest` must print, without namespaces: `SOURCE DESTINATION` or `DESTINATION PORT`. */
  readonly suggestions: readonly string[]
  /** Creates the objects that new pods wait for. */
  readonly configure?: Step
  /** Sets up an empty installation whose pods are ready. It is repeated until it succeeds. */
  readonly initialize?: Step
  /** Stops the primary, waits until another member has taken over, and restores the stopped member. */
  readonly failOver: Step
  /** Moves the traffic between the clusters from load balancers to mesh gateways, and back. */
  readonly gateways?: {
    readonly enter: Step
    readonly leave: Step
    /** A script that calls a port without a load balancer. The others have port exceptions, which admit any client. */
    readonly strictCall: string
  }
}
