/**
 * What the chart says of injection: which pods become members of the mesh, and what they get.
 */
import { any, bool, type Infer, int, list, string, struct } from '#codec'

/** What the values say under `connectInject`, with the images and addresses of the release. */
export const InjectionSettings = struct('InjectionSettings', {
  enabled: bool,
  /** Whether pods are injected that do not ask for it. */
  byDefault: bool,
  /** Namespaces whose pods may be injected; `*` is all. */
  allowNamespaces: list(string),
  /** Namespaces whose pods are not, whatever is allowed. */
  denyNamespaces: list(string),
  transparentProxy: bool,
  overwriteProbes: bool,
  redirectIPv6: bool,
  /** Where the redirector of each node listens, which leads the connections of pods to their proxies; 0: pods do it themselves. */
  redirectorPort: int,
  /** Whether Kubernetes knows init containers that keep running; it does from 1.29 on. */
  nativeSidecars: bool,
  /** How long a program goes on after its pod is told to end, until nobody calls it any more; 0 where Kubernetes cannot wait. */
  drainSeconds: int,
  /** The image of this program, and that of Envoy. */
  image: string,
  envoyImage: string,
  imagePullPolicy: string,
  /** Threads of each Envoy, where a pod does not say. */
  concurrency: int,
  /** Kubernetes' `resources` of the container that prepares a pod, and of the sidecar. */
  initResources: any,
  sidecarResources: any,
  metrics: struct('InjectedMetrics', {
    ...{ enabled: bool, scrapePort: int, scrapePath: string },
    /** Whether the metrics of a pod's program are shown with those of its proxy. */
    merged: bool,
  }),
})
export type InjectionSettings = Infer<typeof InjectionSettings>
