/**
 * The names by which the injector, the controller, the servers and Envoy coordinate a pod's termination.
 */

/** The `Notes` of the critical check of a pod that is terminating, but still ready. */
export const TERMINATING_CHECK_NOTES = 'terminating'
/** Marks the response to a request that a sidecar did not forward to its application, so any request can be retried. */
export const REFUSED_HEADER = 'x-hanse-refused'
/**
 * The values of that header that withdraw the mark. Envoy cannot omit it if only its repeat of a safe request was refused,
 * so it sends a number of bytes or attempts. Such a request may have crashed the application, and would crash the next.
 */
export const ALREADY_SENT = { start: 2, end: Number.MAX_SAFE_INTEGER }
/** Whether a value of that header lets a caller retry. */
export const isRefusalMark = (value: unknown): boolean => value !== undefined && !(Number(value) >= ALREADY_SENT.start)

/** The preStop hooks that Envoy serves on its readiness port. The delay in seconds is appended to each path. */
export const TERMINATION_HOOK_PATHS = { sidecar: '/prestop/sidecar/', application: '/prestop/application/' } as const
/** How much longer than its delay an application's shutdown can be held while calls still arrive. */
export const MAX_SHUTDOWN_HOLD_SECONDS = 6
