/**
 * The endpoints at which the controller reads and writes its records in the servers.
 */
import { nonNullList } from '#client'
import {
  any,
  ExceptionBypass,
  KubernetesGateway,
  KubernetesRoute,
  KubernetesService,
  list,
  MultiClusterServices,
  NamespacePolicy,
  struct,
} from '#codec'

export const RECORD_APIS = {
  services: {
    path: '/v1/internal/kubernetes-services',
    kind: nonNullList(KubernetesService),
  },
  gatewayApi: {
    path: '/v1/internal/gateway-api',
    kind: struct('GatewayApiRecords', { Gateways: list(KubernetesGateway), Routes: list(KubernetesRoute) }),
  },
  multiClusterServices: { path: '/v1/internal/multi-cluster-services', kind: MultiClusterServices },
  namespacePolicies: {
    path: '/v1/internal/namespace-policies',
    kind: nonNullList(NamespacePolicy),
  },
  exceptionBypasses: { path: '/v1/internal/exception-bypasses', kind: nonNullList(ExceptionBypass) },
  localIntentions: { path: '/v1/internal/local-intentions', kind: nonNullList(any) },
} as const
