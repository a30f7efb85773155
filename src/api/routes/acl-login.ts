/**
 * /v1/acl: auth methods, binding rules, login and logout.
 */
import { aclError } from '#acl'
import {
  ACLAuthMethod,
  ACLAuthMethodDeleteRequest,
  ACLAuthMethodGetRequest,
  ACLAuthMethodListRequest,
  ACLAuthMethodListStub,
  ACLAuthMethodSetRequest,
  ACLBindingRule,
  ACLBindingRuleDeleteRequest,
  ACLBindingRuleGetRequest,
  ACLBindingRuleListRequest,
  ACLBindingRuleSetRequest,
  ACLLoginParams,
  ACLLoginRequest,
  ACLLogoutRequest,
  ACLOIDCAuthMethodStub,
  ACLOIDCAuthURLParams,
  ACLOIDCAuthURLRequest,
  ACLOIDCAuthURLResponse,
  ACLOIDCCallbackParams,
  ACLOIDCCallbackRequest,
  ACLToken,
} from '#codec'
import { acl } from '#endpoints'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import { EMPTY_RESPONSE, jsonResponse } from '../http/response.ts'
import { type CachedReadHandler, type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { aclWriteHandler, requireMatchingPathAndBodyId } from './acl-bodies.ts'
import { withCasParameter } from './cas-parameter.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'

const META = { metaOnError: true }

export function aclLoginRoutes(context: RouteContext): Route[] {
  return [
    { pattern: '/v1/acl/auth-methods', methods: { GET: methodsHandler(context) } },
    { pattern: '/v1/acl/auth-method', methods: { PUT: setMethodHandler(context) } },
    {
      pattern: '/v1/acl/auth-method/',
      methods: { GET: methodHandler(context), PUT: setMethodHandler(context), DELETE: deleteMethodHandler(context) },
    },
    { pattern: '/v1/acl/binding-rules', methods: { GET: rulesHandler(context) } },
    { pattern: '/v1/acl/binding-rule', methods: { PUT: setRuleHandler(context) } },
    {
      pattern: '/v1/acl/binding-rule/',
      methods: { GET: ruleHandler(context), PUT: setRuleHandler(context), DELETE: deleteRuleHandler(context) },
    },
    { pattern: '/v1/acl/login', methods: { POST: loginHandler(context) } },
    { pattern: '/v1/acl/logout', methods: { POST: logoutHandler(context) } },
    { pattern: '/v1/acl/oidc/auth-url', methods: { POST: oidcAuthUrlHandler(context) } },
    { pattern: '/v1/acl/oidc/callback', methods: { POST: oidcCallbackHandler(context) } },
    { pattern: '/v1/internal/ui/oidc-auth-methods', methods: { GET: oidcMethodsHandler(context) } },
  ]
}

function methodsHandler(context: RouteContext): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.authMethodList,
    format: 'acl auth-methods',
    args: (_, target) => ACLAuthMethodListRequest.of(target),
    present: ({ AuthMethods }) => lazyJsonListContent(() => AuthMethods, ACLAuthMethodListStub.toJson),
  })
}

function methodHandler(context: RouteContext): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.authMethodRead,
    format: 'acl auth-method',
    args: (request, target) =>
      ACLAuthMethodGetRequest.of({ ...target, AuthMethodName: requireNameInPath(request, 'Missing auth method name') }),
    present: ({ AuthMethod }) => {
      if (AuthMethod === null) throw aclError('ACL_REQUESTED_NOT_FOUND', { kind: 'auth method' })
      return lazyJsonContent(() => ACLAuthMethod.toJson(AuthMethod))
    },
  })
}

function setMethodHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(context, { kind: ACLAuthMethod, name: 'AuthMethod' }, async (request, body) => {
    const Name =
      request.rest === ''
        ? body.Name
        : requireMatchingPathAndBodyId(request, body.Name, 'AuthMethod Name', 'auth method')
    const Datacenter = request.datacenter
    const { CAS, object: AuthMethod } = await withCasParameter(
      request,
      { ...body, Name },
      {
        what: `auth method "${Name}"`,
        stored: async () => {
          const lookup = ACLAuthMethodGetRequest.of({ Datacenter, AuthMethodName: Name, RequireConsistent: true })
          return (await context.endpoints.call(acl.authMethodRead, lookup, request)).AuthMethod
        },
      },
    )
    const args = ACLAuthMethodSetRequest.of({ Datacenter, AuthMethod, CAS })
    const method = await context.endpoints.call(acl.authMethodSet, args, request)
    return jsonResponse(ACLAuthMethod.toJson(method), request.pretty)
  })
}

function deleteMethodHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const AuthMethodName = requireNameInPath(request, 'Missing auth method name')
    const args = ACLAuthMethodDeleteRequest.of({ Datacenter: request.datacenter, AuthMethodName })
    await context.endpoints.call(acl.authMethodDelete, args, request)
    return jsonResponse(true, request.pretty)
  })
}

function rulesHandler(context: RouteContext): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.bindingRuleList,
    format: 'acl binding-rules',
    args: ({ query }, target) => ACLBindingRuleListRequest.of({ ...target, AuthMethod: query.get('authmethod') ?? '' }),
    present: ({ BindingRules }) => lazyJsonListContent(() => BindingRules, ACLBindingRule.toJson),
  })
}

function ruleHandler(context: RouteContext): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.bindingRuleRead,
    format: 'acl binding-rule',
    args: (request, target) =>
      ACLBindingRuleGetRequest.of({ ...target, BindingRuleID: requireNameInPath(request, 'Missing binding rule ID') }),
    present: ({ BindingRule }) => {
      if (BindingRule === null) throw aclError('ACL_REQUESTED_NOT_FOUND', { kind: 'binding rule' })
      return lazyJsonContent(() => ACLBindingRule.toJson(BindingRule))
    },
  })
}

function setRuleHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(context, { kind: ACLBindingRule, name: 'BindingRule' }, async (request, body) => {
    const Datacenter = request.datacenter
    const BindingRuleID = requireMatchingPathAndBodyId(request, body.ID, 'BindingRule ID', 'binding rule')
    const { CAS, object: BindingRule } = await withCasParameter(
      request,
      { ...body, ID: BindingRuleID },
      {
        what: `binding rule "${BindingRuleID}"`,
        stored: async () => {
          if (BindingRuleID === '') return null
          const lookup = ACLBindingRuleGetRequest.of({ Datacenter, BindingRuleID, RequireConsistent: true })
          return (await context.endpoints.call(acl.bindingRuleRead, lookup, request)).BindingRule
        },
      },
    )
    const args = ACLBindingRuleSetRequest.of({ Datacenter, BindingRule, CAS })
    const rule = await context.endpoints.call(acl.bindingRuleSet, args, request)
    return jsonResponse(ACLBindingRule.toJson(rule), request.pretty)
  })
}

function deleteRuleHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const BindingRuleID = requireNameInPath(request, 'Missing binding rule ID')
    const args = ACLBindingRuleDeleteRequest.of({ Datacenter: request.datacenter, BindingRuleID })
    await context.endpoints.call(acl.bindingRuleDelete, args, request)
    return jsonResponse(true, request.pretty)
  })
}

/** Handles a login. Any token on the request is ignored, because a client that logs in has none yet. */
function loginHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(context, { kind: ACLLoginParams, name: 'Login' }, async (request, Auth) => {
    const args = ACLLoginRequest.of({ Datacenter: request.datacenter, Auth })
    const { signal, remoteAddress } = request
    const token = await context.endpoints.call(acl.login, args, { signal, remoteAddress })
    return jsonResponse(ACLToken.toJson(token), request.pretty)
  })
}

function oidcAuthUrlHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(context, { kind: ACLOIDCAuthURLParams, name: 'OIDC login' }, async (request, Auth) => {
    const args = ACLOIDCAuthURLRequest.of({ Datacenter: request.datacenter, Auth })
    const { signal, remoteAddress } = request
    const reply = await context.endpoints.call(acl.oidcAuthUrl, args, { signal, remoteAddress })
    return jsonResponse(ACLOIDCAuthURLResponse.toJson(reply), request.pretty)
  })
}

function oidcCallbackHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(context, { kind: ACLOIDCCallbackParams, name: 'OIDC callback' }, async (request, Auth) => {
    const args = ACLOIDCCallbackRequest.of({ Datacenter: request.datacenter, Auth })
    const { signal, remoteAddress } = request
    const token = await context.endpoints.call(acl.oidcCallback, args, { signal, remoteAddress })
    return jsonResponse(ACLToken.toJson(token), request.pretty)
  })
}

function oidcMethodsHandler(context: RouteContext): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.oidcAuthMethodList,
    format: 'acl oidc-auth-methods',
    args: (_, target) => ACLAuthMethodListRequest.of(target),
    present: ({ AuthMethods }) => lazyJsonListContent(() => AuthMethods, ACLOIDCAuthMethodStub.toJson),
  })
}

/**
 * Deletes the token that the client sent. It never deletes the agent's default token, which the client may use but does
 * not own.
 */
function logoutHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const Token = request.bringsToken ? request.token : ''
    const { signal, remoteAddress } = request
    const args = ACLLogoutRequest.of({ Datacenter: request.datacenter, Token })
    await context.endpoints.call(acl.logout, args, { signal, remoteAddress })
    return EMPTY_RESPONSE
  })
}
