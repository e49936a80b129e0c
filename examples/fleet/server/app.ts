// Puts the routes together: public files, the agents' WebSocket, and the administrator's page behind the login.
import { readFile } from 'node:fs/promises'
import cookie from '@fastify/cookie'
import formbody from '@fastify/formbody'
import Fastify, { type FastifyBaseLogger, type FastifyError, type FastifyInstance } from 'fastify'
import { addAdminRoutes } from './admin-routes.ts'
import { addAgentRoutes } from './agent-routes.ts'
import type { Fleet } from './blocks.ts'
import { sendPage } from './forms.ts'
import { requireLogin } from './login.ts'
import { errorPage } from './pages.ts'
import type { Settings } from './settings.ts'

/** The forms behind the login may be larger. */
const MAX_FORM_BYTES = 64 * 1024
const TOO_LARGE = 'The form is too large. A secret has at most 100,000 bytes.'
/** An agent has up to three connections. Keep this number below the limit of open files. */
const MAX_CONNECTIONS = 10_000

const PUBLIC_FILES = [
  { url: '/agent.mjs', path: '../dist/agent.mjs', type: 'text/javascript' },
  { url: '/refresh.js', path: '../public/refresh.js', type: 'text/javascript' },
  { url: '/style.css', path: '../public/style.css', type: 'text/css' },
  { url: '/icon.svg', path: '../public/icon.svg', type: 'image/svg+xml' },
]

const HEADERS = {
  'cache-control': 'no-store',
  'content-security-policy': "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
}

export async function createApp(fleet: Fleet, settings: Settings): Promise<FastifyInstance> {
  const loggerInstance: FastifyBaseLogger = fleet.log.child({}, { level: 'warn' })
  // Otherwise all clients have the proxy's address, and a flood from one of them cuts the joins of the others.
  const trustProxy = settings.proxyAddresses
  const app = Fastify({ loggerInstance, trustProxy, bodyLimit: MAX_FORM_BYTES })
  app.server.maxConnections = MAX_CONNECTIONS
  // Only forms are accepted. The error of a JSON parser can quote the body, which may hold a secret.
  app.removeAllContentTypeParsers()
  await app.register(formbody)
  await app.register(cookie)

  app.addHook('onRequest', (_request, reply, done) => {
    reply.headers(HEADERS)
    done()
  })
  app.setNotFoundHandler((_request, reply) => sendPage(reply.code(404), errorPage('There is no such page.')))
  app.setErrorHandler<FastifyError>(({ statusCode = 500, message, code, stack }, { method }, reply) => {
    if (statusCode === 401) return reply.redirect(method === 'POST' ? '/login?after=form' : '/login', 303)
    if (statusCode === 413) return sendPage(reply.code(413), errorPage(TOO_LARGE))
    if (statusCode < 500) return sendPage(reply.code(statusCode), errorPage(message))
    fleet.log.error({ code, stack }, message)
    return sendPage(reply.code(500), errorPage('The server has failed. Its log says why.'))
  })

  await addAgentRoutes(app, fleet)

  for (const { url, path, type } of PUBLIC_FILES) {
    const content = await readFile(new URL(path, import.meta.url))
    app.get(url, (_request, reply) => reply.type(type).send(content))
  }

  // For a load balancer. The call reads the store, so it fails while the database is down.
  app.get('/ready', async (_request, reply) => {
    const ownNode = await fleet.ca.node(fleet.identity.nodeId)
    return await reply.code(ownNode === null ? 503 : 204).send()
  })

  // The hooks of a scope apply only to the routes in that scope.
  await app.register((scope, _options, done) => {
    requireLogin(scope, fleet, settings)
    addAdminRoutes(scope, fleet, settings.origin)
    done()
  })
  return await app
}
