// One administrator with one password. Replace this file with the login of your application.
import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { Fleet } from './blocks.ts'
import { fieldOf, sendPage } from './forms.ts'
import { loginPage } from './pages.ts'
import { Refusal } from './refusal.ts'
import type { Settings } from './settings.ts'

const SESSION_SECONDS = 8 * 3600
const SESSION_ENDED = 'Your session has ended, so nothing was changed. Log in, and send the form again.'

const sha256 = (text: string): Buffer => createHash('sha256').update(text).digest()

/** A browser says which site has sent a form, and no page can change these two headers. */
function refuseForgedRequest({ method, headers }: FastifyRequest, origin: string): void {
  if (method === 'GET' || method === 'HEAD') return
  const isFromOurPage = headers['sec-fetch-site'] === 'same-origin' || headers.origin === origin
  if (!isFromOurPage) throw new Refusal(403, `This request does not come from ${origin}, so it has changed nothing.`)
}

/** Adds the routes of the login. Each other route of `app` then needs a session. */
export function requireLogin(app: FastifyInstance, { database, log }: Fleet, settings: Settings): void {
  const { origin, adminPassword } = settings
  const secure = origin.startsWith('https:')
  // With this prefix, no other host of your domain can set the cookie.
  const cookieName = secure ? '__Host-session' : 'session'
  const cookieOptions = { path: '/', httpOnly: true, sameSite: 'lax', secure } as const

  // A reader of the table cannot log in with a digest, and a new password ends all sessions.
  const digestOf = (sessionId = ''): string => createHmac('sha256', adminPassword).update(sessionId).digest('hex')

  async function hasSession({ cookies }: FastifyRequest): Promise<boolean> {
    const sql = 'SELECT 1 FROM sessions WHERE digest = $1 AND expires_at > now()'
    const { rows } = await database.query(sql, [digestOf(cookies[cookieName])])
    return rows.length > 0
  }

  app.addHook('onRequest', async (request) => {
    refuseForgedRequest(request, origin)
    const { url } = request.routeOptions
    if (url === '/login' || url === '/logout') return
    if (!(await hasSession(request))) throw new Refusal(401, 'Log in first.')
  })

  app.get('/login', ({ query }, reply) => {
    const wasFormRefused = fieldOf(query, 'after') === 'form'
    return sendPage(reply, loginPage(wasFormRefused ? SESSION_ENDED : undefined))
  })

  app.post('/login', async (request, reply) => {
    const password = fieldOf(request.body, 'password').trim()
    if (!timingSafeEqual(sha256(password), sha256(adminPassword))) {
      log.warn({ from: request.ip }, 'a login has failed')
      return await sendPage(reply.code(401), loginPage('The password is wrong.'))
    }
    const sessionId = randomBytes(32).toString('base64url')
    await database.query('DELETE FROM sessions WHERE expires_at < now()')
    const sql = 'INSERT INTO sessions VALUES ($1, now() + make_interval(secs => $2))'
    await database.query(sql, [digestOf(sessionId), SESSION_SECONDS])
    reply.setCookie(cookieName, sessionId, { ...cookieOptions, maxAge: SESSION_SECONDS })
    return await reply.redirect('/', 303)
  })

  app.post('/logout', async (request, reply) => {
    await database.query('DELETE FROM sessions WHERE digest = $1', [digestOf(request.cookies[cookieName])])
    return await reply.clearCookie(cookieName, cookieOptions).redirect('/login', 303)
  })
}
