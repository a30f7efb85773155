/**
 * /v1/acl: tokens, policies, roles, bootstrap, templated policies and replication status.
 *
 * Auth methods, binding rules and logins are in acl-login.ts.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  aclError,
  builtinPolicyTemplates,
  checkTemplateVariables,
  getPolicyTemplate,
  HIDDEN_SECRET,
  renderSyntheticPolicy,
} from '#acl'
import {
  ACLAuthorizationRequest,
  ACLAuthorizationResponse,
  ACLBootstrapToken,
  ACLInitialTokenBootstrapRequest,
  ACLPolicy,
  ACLPolicyDeleteRequest,
  ACLPolicyGetRequest,
  ACLPolicyListRequest,
  ACLPolicyListStub,
  ACLPolicySetRequest,
  ACLPreview,
  ACLPreviewRequest,
  ACLReplicationStatus,
  ACLRole,
  ACLRoleDeleteRequest,
  ACLRoleGetRequest,
  ACLRoleListRequest,
  ACLRoleSetRequest,
  ACLTemplatedPolicyVariables,
  ACLToken,
  ACLTokenDeleteRequest,
  ACLTokenExpanded,
  ACLTokenGetRequest,
  ACLTokenListRequest,
  ACLTokenListStub,
  ACLTokenSetRequest,
  DCSpecificRequest,
  list,
  RemoteACLAuthorizationRequest,
  string,
  struct,
} from '#codec'
import { acl } from '#endpoints'
import { apiError } from '../errors.ts'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import { type ApiRequest, hasQueryFlag } from '../http/request.ts'
import { type ApiResponse, jsonResponse } from '../http/response.ts'
import {
  type CachedReadHandler,
  type ReadPlanRequest,
  type Route,
  type RouteHandler,
  uncachedHandler,
} from '../http/route.ts'
import { aclWriteHandler, readJsonBody, requireMatchingPathAndBodyId } from './acl-bodies.ts'
import { withCasParameter } from './cas-parameter.ts'
import { createReadHandler, type RouteContext } from './read-route.ts'

const META = { metaOnError: true }

export function aclRoutes(context: RouteContext): Route[] {
  return [
    { pattern: '/v1/acl/bootstrap', methods: { PUT: bootstrapHandler(context) } },
    { pattern: '/v1/acl/replication', methods: { GET: replicationHandler(context) } },
    { pattern: '/v1/acl/policies', methods: { GET: policiesHandler(context) } },
    { pattern: '/v1/acl/policy', methods: { PUT: setPolicyHandler(context) } },
    { pattern: '/v1/acl/policy/name/', methods: { GET: policyHandler(context, (PolicyName) => ({ PolicyName })) } },
    {
      pattern: '/v1/acl/policy/',
      methods: {
        GET: policyHandler(context, (PolicyID) => ({ PolicyID })),
        PUT: setPolicyHandler(context),
        DELETE: deletePolicyHandler(context),
      },
    },
    { pattern: '/v1/acl/roles', methods: { GET: rolesHandler(context) } },
    { pattern: '/v1/acl/role', methods: { PUT: setRoleHandler(context) } },
    { pattern: '/v1/acl/role/name/', methods: { GET: roleHandler(context, (RoleName) => ({ RoleName })) } },
    {
      pattern: '/v1/acl/role/',
      methods: {
        GET: roleHandler(context, (RoleID) => ({ RoleID })),
        PUT: setRoleHandler(context),
        DELETE: deleteRoleHandler(context),
      },
    },
    { pattern: '/v1/acl/tokens', methods: { GET: tokensHandler(context) } },
    { pattern: '/v1/acl/token', methods: { PUT: createTokenHandler(context) } },
    { pattern: '/v1/acl/token/self', methods: { GET: selfHandler(context) } },
    {
      pattern: '/v1/acl/token/',
      methods: { GET: tokenHandler(context), PUT: changeTokenHandler(context), DELETE: deleteTokenHandler(context) },
    },
    { pattern: '/v1/acl/templated-policies', methods: { GET: templatesHandler(context) } },
    { pattern: '/v1/acl/templated-policy/name/', methods: { GET: templateHandler(context) } },
    { pattern: '/v1/acl/templated-policy/preview/', methods: { POST: previewHandler(context) } },
    { pattern: '/v1/internal/acl/authorize', methods: { POST: authorizeHandler(context) } },
    { pattern: '/v1/internal/acl/preview', methods: { POST: changePreviewHandler(context) } },
  ]
}

const BootstrapBody = struct('BootstrapBody', { BootstrapSecret: string })

function bootstrapHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(
    context,
    { kind: BootstrapBody, name: 'Request', isOptional: true },
    async (request, { BootstrapSecret }) => {
      const args = ACLInitialTokenBootstrapRequest.of({ Datacenter: request.datacenter, BootstrapSecret })
      try {
        const token = await context.endpoints.call(acl.bootstrapTokens, args, request)
        return jsonResponse(ACLBootstrapToken.toJson({ ...token, ID: token.SecretID }), request.pretty)
      } catch (thrown) {
        if (!aclError.is(thrown, 'BOOTSTRAP_DONE')) throw thrown
        throw aclError('PERMISSION_REFUSED', { reason: thrown instanceof Error ? thrown.message : '' }, thrown)
      }
    },
  )
}

function replicationHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    const status = await context.endpoints.call(acl.replicationStatus, args, request)
    return jsonResponse(ACLReplicationStatus.toJson(status), request.pretty)
  })
}

function policiesHandler(context: RouteContext): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.policyList,
    format: 'acl policies',
    args: (_, target) => ACLPolicyListRequest.of(target),
    present: ({ Policies }) => lazyJsonListContent(() => Policies, ACLPolicyListStub.toJson),
  })
}

type PolicyName = Partial<Pick<ACLPolicyGetRequest, 'PolicyID' | 'PolicyName'>>

function policyHandler(context: RouteContext, named: (rest: string) => PolicyName): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.policyRead,
    format: 'acl policy',
    args: (request, target) => ACLPolicyGetRequest.of({ ...target, ...named(nameIn(request, 'policy')) }),
    present: ({ Policy }) => {
      if (Policy === null) throw aclError('ACL_REQUESTED_NOT_FOUND', { kind: 'policy' })
      return lazyJsonContent(() => ACLPolicy.toJson(Policy))
    },
  })
}

/** Returns the name or ID after the route's prefix. @throws HanseError BAD_PARAMETER */
function nameIn({ rest }: { readonly rest: string }, kind: string): string {
  if (rest === '') throw apiError('BAD_PARAMETER', { text: `Missing ${kind} ID` })
  return rest
}

/**
 * Returns the arguments for a consistent read in the primary datacenter, where policies, roles and global tokens are
 * written.
 */
function inPrimary({ endpoints }: RouteContext) {
  return { Datacenter: endpoints.primaryDatacenter, RequireConsistent: true }
}

function setPolicyHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(
    context,
    { kind: ACLPolicy, name: 'Policy', rulesOf: ({ Rules }) => Rules },
    async (request, body) => {
      const PolicyID = requireMatchingPathAndBodyId(request, body.ID, 'Policy ID', 'policy')
      const { CAS, object: Policy } = await withCasParameter(
        request,
        { ...body, ID: PolicyID },
        {
          what: `policy "${body.Name}"`,
          stored: async () => {
            if (PolicyID === '') return null
            const lookup = ACLPolicyGetRequest.of({ ...inPrimary(context), PolicyID })
            return (await context.endpoints.call(acl.policyRead, lookup, request)).Policy
          },
        },
      )
      const args = ACLPolicySetRequest.of({ Datacenter: request.datacenter, Policy, CAS })
      return jsonResponse(ACLPolicy.toJson(await context.endpoints.call(acl.policySet, args, request)), request.pretty)
    },
  )
}

function deletePolicyHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = ACLPolicyDeleteRequest.of({ Datacenter: request.datacenter, PolicyID: nameIn(request, 'policy') })
    await context.endpoints.call(acl.policyDelete, args, request)
    return jsonResponse(true, request.pretty)
  })
}

function rolesHandler(context: RouteContext): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.roleList,
    format: 'acl roles',
    args: ({ query }, target) => ACLRoleListRequest.of({ ...target, Policy: query.get('policy') ?? '' }),
    present: ({ Roles }) => lazyJsonListContent(() => Roles, ACLRole.toJson),
  })
}

type RoleName = Partial<Pick<ACLRoleGetRequest, 'RoleID' | 'RoleName'>>

function roleHandler(context: RouteContext, named: (rest: string) => RoleName): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.roleRead,
    format: 'acl role',
    args: (request, target) => ACLRoleGetRequest.of({ ...target, ...named(nameIn(request, 'role')) }),
    present: ({ Role }) => {
      if (Role === null) throw aclError('ACL_REQUESTED_NOT_FOUND', { kind: 'role' })
      return lazyJsonContent(() => ACLRole.toJson(Role))
    },
  })
}

function setRoleHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(context, { kind: ACLRole, name: 'Role' }, async (request, body) => {
    const RoleID = requireMatchingPathAndBodyId(request, body.ID, 'Role ID', 'role')
    const { CAS, object: Role } = await withCasParameter(
      request,
      { ...body, ID: RoleID },
      {
        what: `role "${body.Name}"`,
        stored: async () => {
          if (RoleID === '') return null
          const lookup = ACLRoleGetRequest.of({ ...inPrimary(context), RoleID })
          return (await context.endpoints.call(acl.roleRead, lookup, request)).Role
        },
      },
    )
    const args = ACLRoleSetRequest.of({ Datacenter: request.datacenter, Role, CAS })
    return jsonResponse(ACLRole.toJson(await context.endpoints.call(acl.roleSet, args, request)), request.pretty)
  })
}

function deleteRoleHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = ACLRoleDeleteRequest.of({ Datacenter: request.datacenter, RoleID: nameIn(request, 'role') })
    await context.endpoints.call(acl.roleDelete, args, request)
    return jsonResponse(true, request.pretty)
  })
}

function tokensHandler(context: RouteContext): CachedReadHandler {
  return createReadHandler(context, {
    ...META,
    operation: acl.tokenList,
    format: 'acl tokens',
    args: ({ query }, target) =>
      ACLTokenListRequest.of({
        ...target,
        IncludeLocal: true,
        IncludeGlobal: true,
        Policy: query.get('policy') ?? '',
        Role: query.get('role') ?? '',
        AuthMethod: query.get('authmethod') ?? '',
        ServiceName: query.get('servicename') ?? '',
      }),
    present: ({ Tokens }) => lazyJsonListContent(() => Tokens, ACLTokenListStub.toJson),
  })
}

function tokenHandler(context: RouteContext): CachedReadHandler {
  return readToken(context, (request) => ({ TokenID: nameIn(request, 'token'), TokenIDType: 'accessor' }))
}

/**
 * Returns the token that the request was made with. If that is the agent's default token, its secret is redacted,
 * because the client could otherwise use the secret on other agents.
 */
function selfHandler(context: RouteContext): CachedReadHandler {
  return readToken(context, ({ token }) => ({ TokenID: token, TokenIDType: 'secret' }), {
    hidesSecret: ({ token, bringsToken }) => token !== '' && !bringsToken,
  })
}

type TokenLookup = Pick<ACLTokenGetRequest, 'TokenID' | 'TokenIDType'>

function readToken(
  context: RouteContext,
  which: (request: { rest: string; token: string }) => TokenLookup,
  { hidesSecret = () => false }: { readonly hidesSecret?: (request: ReadPlanRequest) => boolean } = {},
): CachedReadHandler {
  const { acl: settings } = context.endpoints
  return createReadHandler(context, {
    ...META,
    operation: acl.tokenRead,
    format: (request) =>
      `acl token${hasQueryFlag(request.query, 'expanded') ? ' expanded' : ''}${hidesSecret(request) ? ' hidden' : ''}`,
    args: (request, target) =>
      ACLTokenGetRequest.of({ ...target, ...which(request), Expanded: hasQueryFlag(request.query, 'expanded') }),
    present: (reply, request) => {
      if (reply.Token === null) throw aclError('ACL_NOT_FOUND', { subject: 'token does not exist' })
      const Token = hidesSecret(request) ? { ...reply.Token, SecretID: HIDDEN_SECRET } : reply.Token
      if (!hasQueryFlag(request.query, 'expanded')) return lazyJsonContent(() => ACLToken.toJson(Token))
      const decided = {
        AgentACLDefaultPolicy: settings.defaultPolicy,
        AgentACLDownPolicy: settings.downPolicy,
        ResolvedByAgent: context.agentNode,
      }
      return lazyJsonContent(() => ACLTokenExpanded.toJson(ACLTokenExpanded.of({ ...reply, ...Token, ...decided })))
    },
  })
}

const TOKEN_BODY = { kind: ACLToken, name: 'Token' }

function createTokenHandler(context: RouteContext): RouteHandler {
  return aclWriteHandler(context, TOKEN_BODY, (request, body) => setToken(context, request, body, true))
}

const CLONE_SUFFIX = '/clone'

function changeTokenHandler(context: RouteContext): RouteHandler {
  const clone = aclWriteHandler(context, { ...TOKEN_BODY, isOptional: true }, (request, body) =>
    cloneToken(context, request, { ...body, AccessorID: request.rest.slice(0, -CLONE_SUFFIX.length) }),
  )
  const update = aclWriteHandler(context, TOKEN_BODY, (request, body) => {
    const AccessorID = requireMatchingPathAndBodyId(request, body.AccessorID, 'Token Accessor ID', 'token')
    return setToken(context, request, { ...body, AccessorID }, false)
  })
  return uncachedHandler((request) => (request.rest.endsWith(CLONE_SUFFIX) ? clone : update).run(request))
}

async function setToken(
  context: RouteContext,
  request: ApiRequest,
  given: ACLToken,
  Create: boolean,
): Promise<ApiResponse> {
  const { AccessorID: TokenID } = given
  const { CAS, object: token } = await withCasParameter(request, given, {
    what: `token "${TokenID}"`,
    stored: async () => {
      if (Create) return null
      const where = given.Local ? { ...inPrimary(context), Datacenter: request.datacenter } : inPrimary(context)
      const lookup = ACLTokenGetRequest.of({ ...where, TokenID, TokenIDType: 'accessor' })
      return (await context.endpoints.call(acl.tokenRead, lookup, request)).Token
    },
  })
  const args = ACLTokenSetRequest.of({ Datacenter: request.datacenter, ACLToken: token, Create, CAS })
  return jsonResponse(ACLToken.toJson(await context.endpoints.call(acl.tokenSet, args, request)), request.pretty)
}

/** The fields that limit a token. A clone takes them from the original. */
const CLONED_FIELDS = [
  'ExpirationTTL',
  'ExpirationTime',
  'Local',
  'Policies',
  'Roles',
  'ServiceIdentities',
  'NodeIdentities',
  'TemplatedPolicies',
] as const

/** @throws HanseError BAD_PARAMETER if the request asks for a clone that differs from the original */
async function rejectChangesInClone(context: RouteContext, request: ApiRequest, given: ACLToken): Promise<void> {
  const asked = CLONED_FIELDS.filter((field) => !ACLToken.fields[field]?.isEmpty(given[field]))
  if (asked.length === 0) return
  const { datacenter: Datacenter } = request
  const lookup = ACLTokenGetRequest.of({ Datacenter, TokenID: given.AccessorID, TokenIDType: 'accessor' })
  const { Token } = await context.endpoints.call(acl.tokenRead, lookup, request)
  const [wanted, stored] = [given, Token ?? ACLToken.of()].map((token) => Object(ACLToken.toJson(token)))
  const changed = asked.find((field) => !isDeepStrictEqual(wanted[field], stored[field]))
  if (changed === undefined) return
  throw apiError('BAD_PARAMETER', { text: `Cannot set "${changed}" in a clone: only Description can differ` })
}

async function cloneToken(context: RouteContext, request: ApiRequest, given: ACLToken): Promise<ApiResponse> {
  await rejectChangesInClone(context, request, given)
  const { AccessorID, Description } = given
  const token = ACLToken.of({ AccessorID, Description })
  const args = ACLTokenSetRequest.of({ Datacenter: request.datacenter, ACLToken: token, Create: true })
  return jsonResponse(ACLToken.toJson(await context.endpoints.call(acl.tokenClone, args, request)), request.pretty)
}

function deleteTokenHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = ACLTokenDeleteRequest.of({ Datacenter: request.datacenter, TokenID: nameIn(request, 'token') })
    await context.endpoints.call(acl.tokenDelete, args, request)
    return jsonResponse(true, request.pretty)
  })
}

/**
 * Requires `acl:read` for the templated policy routes. The check runs here because these routes are served locally: the
 * templates are the same in every datacenter.
 */
async function requireRead({ endpoints }: RouteContext, request: ApiRequest): Promise<void> {
  const permissions = await endpoints.permissionsOf(request.token)
  if (!endpoints.acl.enabled) throw aclError('ACL_DISABLED', {})
  permissions.need(permissions.allows.aclRead(), 'acl:read')
}

function templatesHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    await requireRead(context, request)
    return jsonResponse(builtinPolicyTemplates(), request.pretty)
  })
}

function templateHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    await requireRead(context, request)
    if (!Object.hasOwn(builtinPolicyTemplates(), request.rest)) {
      throw apiError('BAD_PARAMETER', { text: `Invalid templated policy Name: ${request.rest}` })
    }
    return jsonResponse(getPolicyTemplate(request.rest), request.pretty)
  })
}

/** Renders a templated policy with the given variables. */
function previewHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    await requireRead(context, request)
    const { Name } = await readJsonBody(request, ACLTemplatedPolicyVariables, 'Failed to decode request body')
    if (!Object.hasOwn(builtinPolicyTemplates(), request.rest)) {
      throw apiError('BAD_PARAMETER', { text: `templated policy ${JSON.stringify(request.rest)} does not exist` })
    }
    checkTemplateVariables(request.rest, Name)
    return jsonResponse(ACLPolicy.toJson(renderSyntheticPolicy(request.rest, Name, null)), request.pretty)
  })
}

const authorizationRequests = list(ACLAuthorizationRequest)
const authorizationResponses = list(ACLAuthorizationResponse)

function authorizeHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const Requests = await readJsonBody(request, authorizationRequests, 'Failed to decode request body')
    const args = RemoteACLAuthorizationRequest.of({ Datacenter: request.datacenter, Requests })
    return jsonResponse(
      authorizationResponses.toJson(await context.endpoints.call(acl.authorize, args, request)),
      request.pretty,
    )
  })
}

/** Previews what a policy, role or token would allow, before it is written. */
function changePreviewHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const { Rules, Holder, Requests } = await readJsonBody(request, ACLPreviewRequest, 'Failed to decode request body')
    const args = ACLPreviewRequest.of({ Datacenter: request.datacenter, Rules, Holder, Requests })
    return jsonResponse(ACLPreview.toJson(await context.endpoints.call(acl.preview, args, request)), request.pretty)
  })
}
