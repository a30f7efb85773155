/**
 * Descriptions and examples of the custom resources, for docs/reference/custom-resources.md.
 */

/** Field descriptions, keyed by field path. A tuple marks a field whose type is documented in `SHARED_TYPES`. */
export type FieldDescriptions = Readonly<Record<string, string | readonly [sharedType: string, description: string]>>

export interface ResourceDescription {
  readonly purpose: string
  /** The meaning of `metadata.name`. */
  readonly named: string
  /** The example's name and spec. */
  readonly name: string
  readonly spec: Readonly<Record<string, unknown>>
  readonly fields: FieldDescriptions
}

const NO_EFFECT = 'Accepted for compatibility with Consul. Has no effect.'
const ENTERPRISE = 'Not supported (Consul Enterprise). Setting this field is an error.'
const PEER_TARGET = 'The peer that exports the service. Only Envoy proxies can call it, and only on its main port.'
const TIMEOUT = 'Default: none. A negative value turns the timeout off.'
const SDS = 'Not supported: gateways do not load certificates from an external SDS server.'

const under = (prefix: string, fields: FieldDescriptions): FieldDescriptions =>
  Object.fromEntries(Object.entries(fields).map(([path, description]) => [`${prefix}.${path}`, description]))

/** Fields that mean the same wherever they appear, by name. */
export const COMMON_FIELDS: FieldDescriptions = {
  namespace:
    "The service's [namespace](identities.md#custom-resources). Without `global.enableConsulNamespaces`, the only valid value is `default`.",
  partition: 'Only `default` is supported.',
  requestHeaders: ['HeaderModifiers', 'Changes to request headers.'],
  responseHeaders: ['HeaderModifiers', 'Changes to response headers.'],
  passiveHealthCheck: ['PassiveHealthCheck', 'Outlier detection.'],
  maxConnections: 'Circuit breaker: the maximum number of connections from each proxy to the service.',
  maxPendingRequests: 'Circuit breaker: the maximum number of requests that wait for a connection.',
  maxConcurrentRequests: 'Circuit breaker: the maximum number of requests in flight.',
  tlsMinVersion: 'The minimum TLS version: `TLS_AUTO`, or `TLSv1_0` to `TLSv1_3`.',
  tlsMaxVersion: 'The maximum TLS version.',
  cipherSuites: 'The cipher suites for TLS 1.2 and earlier.',
  pathExact: 'Matches this exact path. Set only one of `pathExact`, `pathPrefix` and `pathRegex`.',
  pathPrefix: 'Matches paths with this prefix.',
  pathRegex: 'Matches paths against a regular expression.',
  methods: 'Matches any of these HTTP methods.',
  sds: ['SDS', SDS],
}

const GATEWAY_MODE =
  "The path to other datacenters: through the `local` mesh gateway, straight to the `remote` datacenter's gateway, or directly to the instances (`none`)."

const PROXY_SETTINGS: FieldDescriptions = {
  mode: 'Whether traffic is redirected to the sidecar (`transparent`), or the application uses explicit upstreams (`direct`).',
  'transparentProxy.outboundListenerPort': 'The port that outbound traffic is redirected to. Default 15001.',
  'transparentProxy.dialedDirectly':
    "Lets callers reach individual instances by their IP addresses, as a headless Service's clients do.",
  mutualTLSMode:
    '`permissive` also accepts traffic without mTLS, and requires `allowEnablingPermissiveMutualTLS` in [Mesh](#mesh). Default `strict`.',
  'meshGateway.mode': GATEWAY_MODE,
  expose: ['Expose', 'HTTP paths that the sidecar serves without mTLS.'],
  envoyExtensions: ['EnvoyExtension', 'Extensions to apply to Envoy.'],
}

const HEADER_MATCH: FieldDescriptions = {
  name: 'The header name. Also set exactly one match condition, such as `exact` or `present`.',
  present: 'Matches if the header is present.',
  exact: 'Matches this exact value.',
  prefix: 'Matches values with this prefix.',
  suffix: 'Matches values with this suffix.',
  regex: 'Matches values against a regular expression.',
  invert: 'Inverts the match.',
}

const TARGET: FieldDescriptions = {
  service: 'The target service. Default: this service.',
  serviceSubset: 'A subset of the target service.',
}

const RATE_LIMIT: FieldDescriptions = {
  requestsPerSecond: 'The average request rate that each instance accepts.',
  requestsMaxBurst: 'The largest burst. Default and minimum: `requestsPerSecond`.',
}

const KEYED_RATE_LIMITS: FieldDescriptions = {
  ...under('perCaller', {
    ...RATE_LIMIT,
    requestsPerSecond:
      'The average request rate that each instance accepts from [each calling service](traffic-management.md#rate-limits-for-each-caller-or-address).',
  }),
  callers: 'Up to 64 callers with a limit of their own, which replaces `perCaller`.',
  ...under('callers[]', {
    ...RATE_LIMIT,
    name: 'The calling service.',
    requestsPerSecond: 'The average request rate that each instance accepts from this caller.',
  }),
  ...under('perAddress', {
    ...RATE_LIMIT,
    requestsPerSecond:
      'Only for an ingress or API gateway: the average request rate that each instance accepts from each client address.',
  }),
}

/** Resources by kind, in the order of the page. */
export const RESOURCES: Readonly<Record<string, ResourceDescription>> = {
  ServiceDefaults: {
    purpose: "Sets one service's protocol, limits and proxy settings. It overrides [ProxyDefaults](#proxydefaults).",
    named: 'the service',
    name: 'api',
    spec: { protocol: 'http', maxInboundConnections: 1024 },
    fields: {
      protocol:
        '`tcp`, `http`, `http2` or `grpc`; by default [inherited](services.md#protocols). Routers, splitters and L7 intentions need HTTP or gRPC.',
      ...PROXY_SETTINGS,
      externalSNI: 'The TLS server name (SNI) that callers send, for a service that another system manages.',
      'upstreamConfig.overrides': ['UpstreamConfig', "Settings for this service's calls to individual upstreams."],
      'upstreamConfig.defaults': ['UpstreamConfig', "Settings for this service's calls to all upstreams."],
      'destination.addresses':
        "Host names, wildcards such as `*.example.com`, IP addresses or CIDRs of an external destination, which callers reach through a terminating gateway. A CIDR requires `protocol: tcp`. With qualified names, a destination outside the release's namespace applies only to the pods of its own namespace. Cannot be combined with `upstreamConfig`.",
      'destination.port': 'The port that applications dial.',
      'destination.targetPort': 'The port that the terminating gateway dials, if it differs, as for TLS origination.',
      maxInboundConnections: 'The maximum number of connections that each sidecar accepts.',
      localConnectTimeoutMs: "The sidecar's timeout for connecting to its application, in milliseconds. Default 5000.",
      localRequestTimeoutMs: `The sidecar's timeout for requests to its application, in milliseconds. ${TIMEOUT}`,
      balanceInboundConnections: "`exact_balance` spreads inbound connections evenly over Envoy's worker threads.",
      ...under('rateLimits.instanceLevel', { ...RATE_LIMIT, ...KEYED_RATE_LIMITS }),
      'rateLimits.instanceLevel.routes': 'Rate limits for individual paths.',
      ...under('rateLimits.instanceLevel.routes[]', { ...RATE_LIMIT, ...KEYED_RATE_LIMITS }),
    },
  },
  ServiceIntentions: {
    purpose:
      'Defines which services may call a service (L4), and with which requests (L7). One resource lists all sources of a destination. See [Intentions](../guides/intentions.md).',
    named: 'any name',
    name: 'api',
    spec: { destination: { name: 'api' }, sources: [{ name: 'web', action: 'allow' }] },
    fields: {
      'destination.name': 'The service that is called, or `*` for all services.',
      sources: 'The callers. At least one is required.',
      ...under('sources[]', {
        name: 'The calling service, or `*`. An exact name takes precedence over `*`.',
        datacenter: 'Limits the intention to callers in this datacenter. Consul does not have this field.',
        action: '`allow` or `deny`, for all connections. Set either `action` or `permissions`.',
        permissions: 'L7 rules. The first rule that matches a request applies.',
        'permissions[].action': '`allow` or `deny`.',
        ...under('permissions[].http.header[]', {
          ...HEADER_MATCH,
          contains: 'Matches values that contain this text.',
          ignoreCase: 'Compares the value case-insensitively.',
        }),
        'permissions[].jwt': ['JWTRequirement', 'Requires a JWT for matching requests.'],
        type: 'Always `consul`.',
        description: 'Free text.',
        peer: "The caller's peer. `namespace` is then the peer's, and has no default.",
        samenessGroup: ENTERPRISE,
      }),
      jwt: ['JWTRequirement', 'Requires a JWT for all requests to the destination.'],
    },
  },
  ServiceResolver: {
    purpose: "Defines a service's subsets, failover, redirect and load balancing.",
    named: 'the service',
    name: 'api',
    spec: {
      defaultSubset: 'v1',
      subsets: { v1: { filter: 'Service.Meta.version == v1' }, v2: { filter: 'Service.Meta.version == v2' } },
      failover: { '*': { datacenters: ['dc2'] } },
    },
    fields: {
      connectTimeout: 'The timeout for connecting to an instance. Default 5 s.',
      requestTimeout: `The timeout for a request, unless its route sets one. ${TIMEOUT}`,
      defaultSubset: 'The subset to use when a caller does not select a subset. Default: all instances.',
      subsets: 'Named groups of instances. Names consist of lower-case letters, digits and `-`.',
      'subsets.*.filter': "A filter expression that selects the subset's instances.",
      'subsets.*.onlyPassing':
        'Excludes instances with a `warning` check, in addition to those with a `critical` check.',
      redirect: 'Sends all traffic to another target. Cannot be combined with `failover`.',
      ...under('redirect', {
        ...TARGET,
        datacenter: 'The target datacenter.',
        peer: PEER_TARGET,
        samenessGroup: ENTERPRISE,
      }),
      failover: 'Targets to use when no instance is healthy. The key is a subset, or `*` for any subset.',
      ...under('failover.*', {
        ...TARGET,
        datacenters: 'Datacenters to try, in order.',
        targets: 'Targets to try, in order. Cannot be combined with `service`, `serviceSubset` or `datacenters`.',
        ...under('targets[]', { ...TARGET, datacenter: 'The target datacenter.', peer: PEER_TARGET }),
        'policy.mode': ENTERPRISE,
        'policy.regions': ENTERPRISE,
        samenessGroup: ENTERPRISE,
      }),
      'prioritizeByLocality.mode':
        '`failover` makes callers prefer instances in their own zone, then in their own region. `none` turns that off. Overrides ProxyDefaults.',
      ...under('loadBalancer', {
        policy:
          '`round_robin`, `random`, `least_request`, `ring_hash` or `maglev`. See [the default](traffic-management.md#load-balancing).',
        'ringHashConfig.minimumRingSize': 'The minimum ring size for `ring_hash`. Default 1024.',
        'ringHashConfig.maximumRingSize': 'The maximum ring size for `ring_hash`. Default and limit 8,388,608.',
        'leastRequestConfig.choiceCount': 'The number of instances that `least_request` compares, from 2 to 10,000.',
        'slowStart.window':
          'How long the weight of a new instance [grows](traffic-management.md#slow-start), from `1s` to `1h`.',
        'slowStart.minWeightPercent': 'The weight with which a new instance starts, from 1 to 100. Default 10.',
        hashPolicies: 'The request properties that `ring_hash` and `maglev` hash.',
        ...under('hashPolicies[]', {
          field: '`header`, `cookie` or `query_parameter`. Set either `field` or `sourceIP`.',
          fieldValue: 'The name of the header, cookie or query parameter.',
          'cookieConfig.session':
            'Generates a session cookie if the request has no cookie. Cannot be combined with `ttl`.',
          'cookieConfig.ttl': 'The lifetime of a generated cookie.',
          'cookieConfig.path': 'The path of a generated cookie.',
          sourceIP: "Hashes the caller's IP address.",
          terminal: 'Skips the remaining policies if this policy produces a hash.',
        }),
      }),
    },
  },
  ServiceRouter: {
    purpose:
      "Routes a service's requests by path, header, query parameter or method, and sets retries and timeouts. The service needs an HTTP protocol.",
    named: 'the service',
    name: 'api',
    spec: {
      routes: [{ match: { http: { pathPrefix: '/admin' } }, destination: { service: 'admin', requestTimeout: '5s' } }],
    },
    fields: {
      routes: 'The first matching route applies. Requests that match no route go to the service itself.',
      ...under('routes[].match.http', {
        caseInsensitive: 'Matches the path case-insensitively.',
        ...under('header[]', HEADER_MATCH),
        ...under('queryParam[]', {
          name: 'The name of the query parameter.',
          present: 'Matches if the parameter is present.',
          exact: 'Matches this exact value.',
          regex: 'Matches values against a regular expression.',
        }),
      }),
      ...under('routes[].destination', {
        ...TARGET,
        requestTimeout: `The timeout for the whole request, including retries. Overrides the resolver's \`requestTimeout\`. ${TIMEOUT}`,
        idleTimeout:
          'How long a request may go without sending or receiving data. Default 5 minutes on ingress and API gateways, and none on sidecars. A negative value turns the timeout off.',
        prefixRewrite:
          'Replaces the matched `pathPrefix` or `pathExact`, as text. To strip `/v1`, replace `/v1/` with `/`: replacing `/v1` leaves two slashes.',
        numRetries: 'The maximum number of retries. Without a retry condition, connection failures are retried.',
        retryOnConnectFailure: 'Retries when the connection fails.',
        retryOn: "Envoy's retry conditions, such as `5xx`, `gateway-error`, `reset` or `unavailable`.",
        retryOnStatusCodes: 'HTTP status codes to retry.',
      }),
    },
  },
  ServiceSplitter: {
    purpose:
      "Splits a service's requests by weight, for example for a canary release. The service needs an HTTP protocol.",
    named: 'the service',
    name: 'api',
    spec: {
      splits: [
        { weight: 90, serviceSubset: 'v1' },
        { weight: 10, serviceSubset: 'v2' },
      ],
    },
    fields: under('splits[]', {
      weight: 'The percentage of requests, in steps of 0.01. The weights must add up to 100.',
      ...TARGET,
    }),
  },
  ProxyDefaults: {
    purpose: 'Sets defaults for all sidecars and gateways.',
    named: '`global`',
    name: 'global',
    spec: { config: { protocol: 'http' }, meshGateway: { mode: 'local' } },
    fields: {
      config: 'Proxy settings by name, such as the default `protocol` and the [`envoy_*` settings](envoy-metrics.md).',
      protocol: 'The default protocol of all services. `config.protocol` takes precedence.',
      ...PROXY_SETTINGS,
      ...under('accessLogs', {
        enabled: "Turns on Envoy's access logs.",
        disableListenerLogs: 'Omits the listener logs, which record connections that match no filter chain.',
        type: '`stdout` (default), `stderr` or `file`.',
        path: 'The log file, for type `file`.',
        jsonFormat: 'A JSON log format with Envoy variables. Cannot be combined with `textFormat`.',
        textFormat: 'A text log format with Envoy variables.',
      }),
      'failoverPolicy.mode': NO_EFFECT,
      'failoverPolicy.regions': NO_EFFECT,
      'prioritizeByLocality.mode':
        'The default for `prioritizeByLocality.mode` in ServiceResolver: `failover` or `none`. Any other value is ignored.',
    },
  },
  Mesh: {
    purpose: 'Sets mesh-wide security settings, which individual services cannot override.',
    named: '`mesh`',
    name: 'mesh',
    spec: { transparentProxy: { meshDestinationsOnly: true }, tls: { incoming: { tlsMinVersion: 'TLSv1_3' } } },
    fields: {
      'transparentProxy.meshDestinationsOnly': 'Blocks redirected traffic to destinations outside the mesh.',
      allowEnablingPermissiveMutualTLS: 'Allows services to switch to `mutualTLSMode: permissive`.',
      'tls.incoming': 'TLS settings for connections that proxies accept.',
      'tls.outgoing': 'TLS settings for connections that proxies open.',
      'http.sanitizeXForwardedClientCert': 'Removes the `x-forwarded-client-cert` header from requests.',
      'http.incoming.requestNormalization':
        'How sidecars [normalize requests](intentions.md#normalization) before they evaluate intentions.',
      ...under('http.incoming.requestNormalization', {
        insecureDisablePathNormalization: 'Stops Envoy from resolving `.` and `..` in paths.',
        mergeSlashes: 'Rewrites `/a//b` to `/a/b`.',
        pathWithEscapedSlashesAction:
          'How Envoy handles `%2F` and `%5C` in a path: `KEEP_UNCHANGED` (default), `REJECT_REQUEST`, `UNESCAPE_AND_REDIRECT` or `UNESCAPE_AND_FORWARD`.',
        headersWithUnderscoresAction:
          'How Envoy handles header names that contain `_`: `ALLOW` (default), `REJECT_REQUEST` or `DROP_HEADER`.',
      }),
      'peering.peerThroughMeshGateways':
        'Sends peering streams through mesh gateways. Without `peering`, inbound streams use the gateways on Kubernetes.',
      validateClusters: NO_EFFECT,
    },
  },
  IngressGateway: {
    purpose: 'Exposes mesh services to outside clients through an [ingress gateway](../guides/ingress.md).',
    named: 'the gateway',
    name: 'ingress-gateway',
    spec: { listeners: [{ port: 8080, protocol: 'http', services: [{ name: 'web', hosts: ['shop.example.com'] }] }] },
    fields: {
      'tls.enabled': "Serves TLS on all listeners, with a certificate from the mesh's CA.",
      ...under('listeners[]', {
        port: 'The port to listen on.',
        protocol: "`tcp` (default), `http`, `http2` or `grpc`. Must match the services' protocol.",
        tls: "Overrides the gateway's TLS settings, but cannot turn TLS off.",
        'tls.enabled': 'Serves TLS on this listener.',
        services: 'The services to expose. A `tcp` listener has exactly one.',
        'services[].name': 'The service. On an `http` listener, `*` exposes all HTTP services.',
        'services[].hosts':
          'The `Host` headers that select the service. Default `NAME.ingress.*`. Not allowed on a `tcp` listener.',
        'services[].meta': 'Free-form metadata.',
      }),
      defaults: 'Default limits for the services of the gateway. Each service can override them.',
    },
  },
  TerminatingGateway: {
    purpose:
      'Lets mesh services call external services through a [terminating gateway](../guides/terminating-gateway.md#declare-a-destination).',
    named: 'the gateway',
    name: 'terminating-gateway',
    spec: { services: [{ name: 'billing', caFile: '/etc/ssl/certs/ca-certificates.crt', sni: 'billing.example.com' }] },
    fields: under('services[]', {
      name: 'The external service or destination, or `*` for all.',
      caFile:
        "A CA file in the gateway's container, or `system` for the operating system's CAs. If set, the gateway connects to the service over TLS and verifies its certificate.",
      certFile: 'A client certificate for mTLS to the service. Requires `caFile` and `keyFile`.',
      keyFile: "The client certificate's private key.",
      sni: "The TLS server name to send, and to verify in the certificate. It defaults to the dialed host, and without `caFile` it selects TLS with the system's CAs.",
      disableAutoHostRewrite: "Keeps the request's `Host` header instead of rewriting it to the service's host name.",
    }),
  },
  JWTProvider: {
    purpose:
      "An issuer of JSON Web Tokens that [intentions can require](jwt.md). Apply it in the release's namespace, in the primary datacenter. A copy in a secondary has no effect, and is `Synced` only while it equals the federation's provider.",
    named: 'the provider',
    name: 'login',
    spec: {
      issuer: 'https://login.example.com',
      audiences: ['shop'],
      jsonWebKeySet: { remote: { uri: 'https://login.example.com/keys' } },
    },
    fields: {
      ...under('jsonWebKeySet.local', {
        jwks: 'The signing keys, as a JWKS in base64. Set either `local` or `remote`.',
        filename: "A JWKS file in the proxy's container.",
      }),
      ...under('jsonWebKeySet.remote', {
        uri: 'The URL from which each proxy fetches the signing keys.',
        requestTimeoutMs: 'The timeout of a fetch, in milliseconds.',
        cacheDuration: 'How long a proxy uses the keys before it fetches them again.',
        fetchAsynchronously: 'Fetches the keys before a request needs them.',
        useSNI: "Accepted for Consul's resources. A proxy always sends the key server's host name in SNI.",
        'retryPolicy.numRetries': 'How often a proxy retries a failed fetch.',
        'retryPolicy.retryPolicyBackOff.baseInterval': 'The first pause between retries.',
        'retryPolicy.retryPolicyBackOff.maxInterval': 'The longest pause between retries.',
        'jwksCluster.discoveryType': "Envoy's discovery type for the key server, such as `STRICT_DNS`.",
        'jwksCluster.connectTimeout': 'The timeout for connecting to the key server.',
      }),
      ...under('jsonWebKeySet.remote.jwksCluster.tlsCertificates', {
        'caCertificateProviderInstance.instanceName': 'A certificate provider instance. Envoy implements none.',
        'caCertificateProviderInstance.certificateName': 'A certificate of that instance.',
        'trustedCA.filename': "The CAs of the key server, as a file in the proxy's container.",
        'trustedCA.environmentVariable': 'The same, as an environment variable of the proxy.',
        'trustedCA.inlineString': 'The same, as PEM text.',
        'trustedCA.inlineBytes': 'The same, in base64.',
      }),
      issuer: "The value that a token's `iss` claim must have.",
      audiences: "The values of which a token's `aud` claim must have one. Default: any.",
      ...under('locations[]', {
        'header.name': 'A header that carries the token.',
        'header.valuePrefix': 'The text before the token, such as `Bearer `.',
        'header.forward': 'Passes the header on to the application.',
        'queryParam.name': 'A query parameter that carries the token.',
        'cookie.name': 'A cookie that carries the token.',
      }),
      'forwarding.headerName': "A header in which the application gets the verified token's payload, in base64url.",
      'forwarding.padForwardPayloadHeader': 'Pads that value with `=`.',
      clockSkewSeconds: 'The tolerance for the claims `exp` and `nbf`.',
      'cacheConfig.size': 'The number of verified tokens that a proxy caches.',
    },
  },
  ExportedServices: {
    purpose:
      'Lists the services that cluster peers may see. Each datacenter has its own. Federated datacenters need no exports.',
    named: '`default`',
    name: 'default',
    spec: { services: [{ name: 'api', consumers: [{ peer: 'partner' }] }] },
    fields: under('services[]', {
      name: 'The service to export.',
      consumers: 'The peers that may call the service. At least one is required.',
      'consumers[].peer': 'The peer that may call the service.',
      'consumers[].samenessGroup': NO_EFFECT,
    }),
  },
}

/** Types that several fields use, by the name that the page gives them. */
export const SHARED_TYPES: Readonly<Record<string, FieldDescriptions>> = {
  UpstreamConfig: {
    name: 'The upstream service. Required in `overrides`, and not allowed in `defaults`.',
    peer: 'The peer that exports the upstream.',
    envoyListenerJSON: "Escape hatch: replaces the upstream's Envoy listener.",
    envoyClusterJSON: "Escape hatch: replaces the upstream's Envoy cluster.",
    protocol: "Overrides the upstream's protocol.",
    connectTimeoutMs: "The connection timeout in milliseconds. Overrides the resolver's `connectTimeout`.",
    'meshGateway.mode': GATEWAY_MODE,
    balanceOutboundConnections: "`exact_balance` spreads outbound connections evenly over Envoy's worker threads.",
  },
  PassiveHealthCheck: {
    interval:
      'The time between ejection sweeps. For the defaults of all five fields, see [Outlier detection](traffic-management.md#outlier-detection).',
    baseEjectionTime:
      'The base ejection time. An instance is ejected for this time multiplied by the number of times that it has been ejected.',
    maxFailures: 'The number of consecutive failures that ejects an instance.',
    enforcingConsecutive5xx: 'The probability, in percent, that reaching `maxFailures` ejects the instance.',
    maxEjectionPercent: 'The maximum percentage of instances that can be ejected.',
  },
  HeaderModifiers: {
    add: 'Headers to append. Values can contain Envoy variables; write `%%` for a percent sign.',
    set: 'Headers to set, replacing existing values.',
    remove: 'Names of headers to remove.',
  },
  Expose: {
    checks: "Exposes the paths of the HTTP and gRPC checks that the service's agent runs.",
    'paths[].listenerPort': 'The port on which the sidecar serves the path.',
    'paths[].path': 'The path, such as `/metrics`.',
    'paths[].localPathPort': "The application's port for the path.",
    'paths[].protocol': '`http` (default) or `http2`.',
    'paths[].parsedFromCheck': NO_EFFECT,
  },
  EnvoyExtension: {
    name: 'A [built-in extension](traffic-management.md#rate-limits-and-extensions), such as `builtin/lua`.',
    required: 'Closes the affected listener if the extension cannot be applied. Implied for `builtin/ext-authz`.',
    arguments: "The extension's settings.",
    consulVersion: NO_EFFECT,
    envoyVersion: 'The Envoy versions to apply the extension to, such as `>= 1.39`.',
  },
  JWTRequirement: {
    'providers[].name': 'The name of a [JWTProvider](#jwtprovider).',
    'providers[].verifyClaims[].path': 'The path to a claim in the token.',
    'providers[].verifyClaims[].value': 'The value that the claim must have.',
    'providers[].verifyClaims[].match':
      '`exact` (the default) compares strings. `contains` also accepts the value in a list, as a boolean or number, and as a word of `scope`.',
  },
  SDS: {
    clusterName: 'Not supported.',
    certResource: 'Not supported.',
  },
}
