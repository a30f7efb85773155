{{- /* Made by "npm run chart". */ -}}
{{- if .Values.controller.enabled }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: proxydefaults.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: ProxyDefaults
    listKind: ProxyDefaultsList
    plural: proxydefaults
    singular: proxydefaults
    shortNames:
      - proxy-defaults
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "proxy-defaults" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                config:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                protocol:
                  type: string
                mode:
                  type: string
                  enum:
                    - ""
                    - direct
                    - transparent
                transparentProxy:
                  type: object
                  properties:
                    outboundListenerPort:
                      type: integer
                    dialedDirectly:
                      type: boolean
                mutualTLSMode:
                  type: string
                  enum:
                    - ""
                    - strict
                    - permissive
                meshGateway:
                  type: object
                  properties:
                    mode:
                      type: string
                      enum:
                        - ""
                        - none
                        - local
                        - remote
                expose:
                  type: object
                  properties:
                    checks:
                      type: boolean
                    paths:
                      type: array
                      items:
                        type: object
                        properties:
                          listenerPort:
                            type: integer
                          path:
                            type: string
                          localPathPort:
                            type: integer
                          protocol:
                            type: string
                          parsedFromCheck:
                            type: boolean
                accessLogs:
                  type: object
                  properties:
                    enabled:
                      type: boolean
                    disableListenerLogs:
                      type: boolean
                    type:
                      type: string
                    path:
                      type: string
                    jsonFormat:
                      type: string
                    textFormat:
                      type: string
                envoyExtensions:
                  type: array
                  items:
                    type: object
                    properties:
                      name:
                        type: string
                      required:
                        type: boolean
                      arguments:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      consulVersion:
                        type: string
                      envoyVersion:
                        type: string
                failoverPolicy:
                  type: object
                  properties:
                    mode:
                      type: string
                    regions:
                      type: array
                      items:
                        type: string
                prioritizeByLocality:
                  type: object
                  properties:
                    mode:
                      type: string
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: meshes.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: Mesh
    listKind: MeshList
    plural: meshes
    singular: mesh
    shortNames:
      - mesh
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "mesh" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                transparentProxy:
                  type: object
                  properties:
                    meshDestinationsOnly:
                      type: boolean
                allowEnablingPermissiveMutualTLS:
                  type: boolean
                tls:
                  type: object
                  properties:
                    incoming:
                      type: object
                      properties:
                        tlsMinVersion:
                          type: string
                        tlsMaxVersion:
                          type: string
                        cipherSuites:
                          type: array
                          items:
                            type: string
                    outgoing:
                      type: object
                      properties:
                        tlsMinVersion:
                          type: string
                        tlsMaxVersion:
                          type: string
                        cipherSuites:
                          type: array
                          items:
                            type: string
                http:
                  type: object
                  properties:
                    sanitizeXForwardedClientCert:
                      type: boolean
                    incoming:
                      type: object
                      properties:
                        requestNormalization:
                          type: object
                          properties:
                            insecureDisablePathNormalization:
                              type: boolean
                            mergeSlashes:
                              type: boolean
                            pathWithEscapedSlashesAction:
                              type: string
                            headersWithUnderscoresAction:
                              type: string
                peering:
                  type: object
                  properties:
                    peerThroughMeshGateways:
                      type: boolean
                validateClusters:
                  type: boolean
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: servicedefaults.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: ServiceDefaults
    listKind: ServiceDefaultsList
    plural: servicedefaults
    singular: servicedefaults
    shortNames:
      - service-defaults
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "service-defaults" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                protocol:
                  type: string
                mode:
                  type: string
                  enum:
                    - ""
                    - direct
                    - transparent
                transparentProxy:
                  type: object
                  properties:
                    outboundListenerPort:
                      type: integer
                    dialedDirectly:
                      type: boolean
                mutualTLSMode:
                  type: string
                  enum:
                    - ""
                    - strict
                    - permissive
                meshGateway:
                  type: object
                  properties:
                    mode:
                      type: string
                      enum:
                        - ""
                        - none
                        - local
                        - remote
                expose:
                  type: object
                  properties:
                    checks:
                      type: boolean
                    paths:
                      type: array
                      items:
                        type: object
                        properties:
                          listenerPort:
                            type: integer
                          path:
                            type: string
                          localPathPort:
                            type: integer
                          protocol:
                            type: string
                          parsedFromCheck:
                            type: boolean
                externalSNI:
                  type: string
                upstreamConfig:
                  type: object
                  properties:
                    overrides:
                      type: array
                      items:
                        type: object
                        properties:
                          namespace:
                            type: string
                            description: There is only "default"
                          partition:
                            type: string
                            description: There is only "default"
                          name:
                            type: string
                          peer:
                            type: string
                          envoyListenerJSON:
                            type: string
                          envoyClusterJSON:
                            type: string
                          protocol:
                            type: string
                          connectTimeoutMs:
                            type: integer
                          limits:
                            type: object
                            properties:
                              maxConnections:
                                type: integer
                              maxPendingRequests:
                                type: integer
                              maxConcurrentRequests:
                                type: integer
                          passiveHealthCheck:
                            type: object
                            properties:
                              interval:
                                x-kubernetes-int-or-string: true
                                description: A duration such as "30s" or "1m30s"
                              baseEjectionTime:
                                x-kubernetes-int-or-string: true
                                description: A duration such as "30s" or "1m30s"
                              maxFailures:
                                type: integer
                                minimum: 0
                              enforcingConsecutive5xx:
                                type: integer
                                minimum: 0
                              maxEjectionPercent:
                                type: integer
                                minimum: 0
                          meshGateway:
                            type: object
                            properties:
                              mode:
                                type: string
                                enum:
                                  - ""
                                  - none
                                  - local
                                  - remote
                          balanceOutboundConnections:
                            type: string
                    defaults:
                      type: object
                      properties:
                        name:
                          type: string
                        peer:
                          type: string
                        envoyListenerJSON:
                          type: string
                        envoyClusterJSON:
                          type: string
                        protocol:
                          type: string
                        connectTimeoutMs:
                          type: integer
                        limits:
                          type: object
                          properties:
                            maxConnections:
                              type: integer
                            maxPendingRequests:
                              type: integer
                            maxConcurrentRequests:
                              type: integer
                        passiveHealthCheck:
                          type: object
                          properties:
                            interval:
                              x-kubernetes-int-or-string: true
                              description: A duration such as "30s" or "1m30s"
                            baseEjectionTime:
                              x-kubernetes-int-or-string: true
                              description: A duration such as "30s" or "1m30s"
                            maxFailures:
                              type: integer
                              minimum: 0
                            enforcingConsecutive5xx:
                              type: integer
                              minimum: 0
                            maxEjectionPercent:
                              type: integer
                              minimum: 0
                        meshGateway:
                          type: object
                          properties:
                            mode:
                              type: string
                              enum:
                                - ""
                                - none
                                - local
                                - remote
                        balanceOutboundConnections:
                          type: string
                destination:
                  type: object
                  properties:
                    addresses:
                      type: array
                      items:
                        type: string
                    port:
                      type: integer
                maxInboundConnections:
                  type: integer
                localConnectTimeoutMs:
                  type: integer
                localRequestTimeoutMs:
                  type: integer
                balanceInboundConnections:
                  type: string
                rateLimits:
                  type: object
                  properties:
                    instanceLevel:
                      type: object
                      properties:
                        requestsPerSecond:
                          type: integer
                        requestsMaxBurst:
                          type: integer
                        routes:
                          type: array
                          items:
                            type: object
                            properties:
                              pathExact:
                                type: string
                              pathPrefix:
                                type: string
                              pathRegex:
                                type: string
                              requestsPerSecond:
                                type: integer
                              requestsMaxBurst:
                                type: integer
                envoyExtensions:
                  type: array
                  items:
                    type: object
                    properties:
                      name:
                        type: string
                      required:
                        type: boolean
                      arguments:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      consulVersion:
                        type: string
                      envoyVersion:
                        type: string
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: serviceresolvers.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: ServiceResolver
    listKind: ServiceResolverList
    plural: serviceresolvers
    singular: serviceresolver
    shortNames:
      - service-resolver
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "service-resolver" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                connectTimeout:
                  x-kubernetes-int-or-string: true
                  description: A duration such as "30s" or "1m30s"
                requestTimeout:
                  x-kubernetes-int-or-string: true
                  description: A duration such as "30s" or "1m30s"
                defaultSubset:
                  type: string
                subsets:
                  type: object
                  additionalProperties:
                    type: object
                    properties:
                      filter:
                        type: string
                      onlyPassing:
                        type: boolean
                redirect:
                  type: object
                  properties:
                    service:
                      type: string
                    serviceSubset:
                      type: string
                    namespace:
                      type: string
                    partition:
                      type: string
                    datacenter:
                      type: string
                    peer:
                      type: string
                    samenessGroup:
                      type: string
                failover:
                  type: object
                  additionalProperties:
                    type: object
                    properties:
                      service:
                        type: string
                      serviceSubset:
                        type: string
                      namespace:
                        type: string
                      datacenters:
                        type: array
                        items:
                          type: string
                      targets:
                        type: array
                        items:
                          type: object
                          properties:
                            service:
                              type: string
                            serviceSubset:
                              type: string
                            partition:
                              type: string
                            namespace:
                              type: string
                            datacenter:
                              type: string
                            peer:
                              type: string
                      policy:
                        type: object
                        properties:
                          mode:
                            type: string
                          regions:
                            type: array
                            items:
                              type: string
                      samenessGroup:
                        type: string
                prioritizeByLocality:
                  type: object
                  properties:
                    mode:
                      type: string
                loadBalancer:
                  type: object
                  properties:
                    policy:
                      type: string
                    ringHashConfig:
                      type: object
                      properties:
                        minimumRingSize:
                          type: integer
                          minimum: 0
                        maximumRingSize:
                          type: integer
                          minimum: 0
                    leastRequestConfig:
                      type: object
                      properties:
                        choiceCount:
                          type: integer
                          minimum: 0
                    hashPolicies:
                      type: array
                      items:
                        type: object
                        properties:
                          field:
                            type: string
                          fieldValue:
                            type: string
                          cookieConfig:
                            type: object
                            properties:
                              session:
                                type: boolean
                              ttl:
                                x-kubernetes-int-or-string: true
                                description: A duration such as "30s" or "1m30s"
                              path:
                                type: string
                          sourceIP:
                            type: boolean
                          terminal:
                            type: boolean
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: servicerouters.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: ServiceRouter
    listKind: ServiceRouterList
    plural: servicerouters
    singular: servicerouter
    shortNames:
      - service-router
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "service-router" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                routes:
                  type: array
                  items:
                    type: object
                    properties:
                      match:
                        type: object
                        properties:
                          http:
                            type: object
                            properties:
                              pathExact:
                                type: string
                              pathPrefix:
                                type: string
                              pathRegex:
                                type: string
                              caseInsensitive:
                                type: boolean
                              header:
                                type: array
                                items:
                                  type: object
                                  properties:
                                    name:
                                      type: string
                                    present:
                                      type: boolean
                                    exact:
                                      type: string
                                    prefix:
                                      type: string
                                    suffix:
                                      type: string
                                    regex:
                                      type: string
                                    invert:
                                      type: boolean
                              queryParam:
                                type: array
                                items:
                                  type: object
                                  properties:
                                    name:
                                      type: string
                                    present:
                                      type: boolean
                                    exact:
                                      type: string
                                    regex:
                                      type: string
                              methods:
                                type: array
                                items:
                                  type: string
                      destination:
                        type: object
                        properties:
                          requestTimeout:
                            x-kubernetes-int-or-string: true
                            description: A duration such as "30s" or "1m30s"
                          idleTimeout:
                            x-kubernetes-int-or-string: true
                            description: A duration such as "30s" or "1m30s"
                          service:
                            type: string
                          serviceSubset:
                            type: string
                          namespace:
                            type: string
                          partition:
                            type: string
                          prefixRewrite:
                            type: string
                          numRetries:
                            type: integer
                            minimum: 0
                          retryOnConnectFailure:
                            type: boolean
                          retryOn:
                            type: array
                            items:
                              type: string
                          retryOnStatusCodes:
                            type: array
                            items:
                              type: integer
                              minimum: 0
                          requestHeaders:
                            type: object
                            properties:
                              add:
                                type: object
                                additionalProperties:
                                  type: string
                              set:
                                type: object
                                additionalProperties:
                                  type: string
                              remove:
                                type: array
                                items:
                                  type: string
                          responseHeaders:
                            type: object
                            properties:
                              add:
                                type: object
                                additionalProperties:
                                  type: string
                              set:
                                type: object
                                additionalProperties:
                                  type: string
                              remove:
                                type: array
                                items:
                                  type: string
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: servicesplitters.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: ServiceSplitter
    listKind: ServiceSplitterList
    plural: servicesplitters
    singular: servicesplitter
    shortNames:
      - service-splitter
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "service-splitter" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                splits:
                  type: array
                  items:
                    type: object
                    properties:
                      weight:
                        type: number
                      service:
                        type: string
                      serviceSubset:
                        type: string
                      namespace:
                        type: string
                      partition:
                        type: string
                      requestHeaders:
                        type: object
                        properties:
                          add:
                            type: object
                            additionalProperties:
                              type: string
                          set:
                            type: object
                            additionalProperties:
                              type: string
                          remove:
                            type: array
                            items:
                              type: string
                      responseHeaders:
                        type: object
                        properties:
                          add:
                            type: object
                            additionalProperties:
                              type: string
                          set:
                            type: object
                            additionalProperties:
                              type: string
                          remove:
                            type: array
                            items:
                              type: string
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: serviceintentions.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: ServiceIntentions
    listKind: ServiceIntentionsList
    plural: serviceintentions
    singular: serviceintentions
    shortNames:
      - service-intentions
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "service-intentions" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                destination:
                  type: object
                  properties:
                    name:
                      type: string
                    namespace:
                      type: string
                      description: There is only "default"
                    partition:
                      type: string
                      description: There is only "default"
                sources:
                  type: array
                  items:
                    type: object
                    properties:
                      namespace:
                        type: string
                        description: There is only "default"
                      partition:
                        type: string
                        description: There is only "default"
                      name:
                        type: string
                      datacenter:
                        type: string
                      action:
                        type: string
                      permissions:
                        type: array
                        items:
                          type: object
                          properties:
                            action:
                              type: string
                            http:
                              type: object
                              properties:
                                pathExact:
                                  type: string
                                pathPrefix:
                                  type: string
                                pathRegex:
                                  type: string
                                header:
                                  type: array
                                  items:
                                    type: object
                                    properties:
                                      name:
                                        type: string
                                      present:
                                        type: boolean
                                      exact:
                                        type: string
                                      prefix:
                                        type: string
                                      suffix:
                                        type: string
                                      contains:
                                        type: string
                                      regex:
                                        type: string
                                      invert:
                                        type: boolean
                                      ignoreCase:
                                        type: boolean
                                methods:
                                  type: array
                                  items:
                                    type: string
                            jwt:
                              type: object
                              properties:
                                providers:
                                  type: array
                                  items:
                                    type: object
                                    properties:
                                      name:
                                        type: string
                                      verifyClaims:
                                        type: array
                                        items:
                                          type: object
                                          properties:
                                            path:
                                              type: array
                                              items:
                                                type: string
                                            value:
                                              type: string
                      type:
                        type: string
                      description:
                        type: string
                      peer:
                        type: string
                      samenessGroup:
                        type: string
                jwt:
                  type: object
                  properties:
                    providers:
                      type: array
                      items:
                        type: object
                        properties:
                          name:
                            type: string
                          verifyClaims:
                            type: array
                            items:
                              type: object
                              properties:
                                path:
                                  type: array
                                  items:
                                    type: string
                                value:
                                  type: string
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: exportedservices.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: ExportedServices
    listKind: ExportedServicesList
    plural: exportedservices
    singular: exportedservices
    shortNames:
      - exported-services
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "exported-services" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                services:
                  type: array
                  items:
                    type: object
                    properties:
                      namespace:
                        type: string
                      partition:
                        type: string
                        description: There is only "default"
                      name:
                        type: string
                      consumers:
                        type: array
                        items:
                          type: object
                          properties:
                            partition:
                              type: string
                            peer:
                              type: string
                            samenessGroup:
                              type: string
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ingressgateways.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: IngressGateway
    listKind: IngressGatewayList
    plural: ingressgateways
    singular: ingressgateway
    shortNames:
      - ingress-gateway
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "ingress-gateway" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                tls:
                  type: object
                  properties:
                    enabled:
                      type: boolean
                    sds:
                      type: object
                      properties:
                        clusterName:
                          type: string
                        certResource:
                          type: string
                    tlsMinVersion:
                      type: string
                    tlsMaxVersion:
                      type: string
                    cipherSuites:
                      type: array
                      items:
                        type: string
                listeners:
                  type: array
                  items:
                    type: object
                    properties:
                      port:
                        type: integer
                      protocol:
                        type: string
                      tls:
                        type: object
                        properties:
                          enabled:
                            type: boolean
                          sds:
                            type: object
                            properties:
                              clusterName:
                                type: string
                              certResource:
                                type: string
                          tlsMinVersion:
                            type: string
                          tlsMaxVersion:
                            type: string
                          cipherSuites:
                            type: array
                            items:
                              type: string
                      services:
                        type: array
                        items:
                          type: object
                          properties:
                            namespace:
                              type: string
                              description: There is only "default"
                            partition:
                              type: string
                              description: There is only "default"
                            name:
                              type: string
                            hosts:
                              type: array
                              items:
                                type: string
                            tls:
                              type: object
                              properties:
                                sds:
                                  type: object
                                  properties:
                                    clusterName:
                                      type: string
                                    certResource:
                                      type: string
                            requestHeaders:
                              type: object
                              properties:
                                add:
                                  type: object
                                  additionalProperties:
                                    type: string
                                set:
                                  type: object
                                  additionalProperties:
                                    type: string
                                remove:
                                  type: array
                                  items:
                                    type: string
                            responseHeaders:
                              type: object
                              properties:
                                add:
                                  type: object
                                  additionalProperties:
                                    type: string
                                set:
                                  type: object
                                  additionalProperties:
                                    type: string
                                remove:
                                  type: array
                                  items:
                                    type: string
                            maxConnections:
                              type: integer
                              minimum: 0
                            maxPendingRequests:
                              type: integer
                              minimum: 0
                            maxConcurrentRequests:
                              type: integer
                              minimum: 0
                            passiveHealthCheck:
                              type: object
                              properties:
                                interval:
                                  x-kubernetes-int-or-string: true
                                  description: A duration such as "30s" or "1m30s"
                                baseEjectionTime:
                                  x-kubernetes-int-or-string: true
                                  description: A duration such as "30s" or "1m30s"
                                maxFailures:
                                  type: integer
                                  minimum: 0
                                enforcingConsecutive5xx:
                                  type: integer
                                  minimum: 0
                                maxEjectionPercent:
                                  type: integer
                                  minimum: 0
                            meta:
                              type: object
                              additionalProperties:
                                type: string
                defaults:
                  type: object
                  properties:
                    maxConnections:
                      type: integer
                      minimum: 0
                    maxPendingRequests:
                      type: integer
                      minimum: 0
                    maxConcurrentRequests:
                      type: integer
                      minimum: 0
                    passiveHealthCheck:
                      type: object
                      properties:
                        interval:
                          x-kubernetes-int-or-string: true
                          description: A duration such as "30s" or "1m30s"
                        baseEjectionTime:
                          x-kubernetes-int-or-string: true
                          description: A duration such as "30s" or "1m30s"
                        maxFailures:
                          type: integer
                          minimum: 0
                        enforcingConsecutive5xx:
                          type: integer
                          minimum: 0
                        maxEjectionPercent:
                          type: integer
                          minimum: 0
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: terminatinggateways.consul.hashicorp.com
  labels:
    component: crd
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: consul.hashicorp.com
  scope: Namespaced
  names:
    kind: TerminatingGateway
    listKind: TerminatingGatewayList
    plural: terminatinggateways
    singular: terminatinggateway
    shortNames:
      - terminating-gateway
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Synced
          type: string
          description: Whether the config entry is in the primary datacenter
          jsonPath: .status.conditions[?(@.type=="Synced")].status
        - name: Last Synced
          type: date
          description: When it was last written there
          jsonPath: .status.lastSyncedTime
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: The config entry "terminating-gateway" of the primary datacenter
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              type: object
              properties:
                services:
                  type: array
                  items:
                    type: object
                    properties:
                      namespace:
                        type: string
                        description: There is only "default"
                      partition:
                        type: string
                        description: There is only "default"
                      name:
                        type: string
                      caFile:
                        type: string
                      certFile:
                        type: string
                      keyFile:
                        type: string
                      sni:
                        type: string
                      disableAutoHostRewrite:
                        type: boolean
            status:
              type: object
              properties:
                conditions:
                  type: array
                  items:
                    type: object
                    required:
                      - status
                      - type
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                      reason:
                        type: string
                      message:
                        type: string
                      lastTransitionTime:
                        type: string
                lastSyncedTime:
                  type: string
                  format: date-time
{{- end }}
