// The message after a change. It travels in a cookie that the next page deletes. In the URL, it would come back with
// each reload and with the browser's Back button, and claim a change that has not happened.
import type { FastifyReply, FastifyRequest } from 'fastify'

const COOKIE_OPTIONS = { path: '/', httpOnly: true, sameSite: 'lax', maxAge: 60 } as const

const NOTICES = {
  customer: 'The customer is added. You can now add its machines.',
  secret: 'The secret is changed. Each machine gets it as soon as it is online.',
  removal: 'The machine is removed. It has had its customer’s secret, so change that secret now.',
  removalBeforeJoin: 'The machine is removed. It has never joined, and its install command no longer works.',
}

export function redirectWithNotice(reply: FastifyReply, notice: keyof typeof NOTICES): FastifyReply {
  // A script shows no notice, and may keep only one cookie, which is its session.
  const wantsPage = reply.request.headers.accept?.includes('text/html') === true
  if (wantsPage) reply.setCookie('notice', notice, COOKIE_OPTIONS)
  return reply.redirect('/', 303)
}

export function takeNotice({ cookies, headers }: FastifyRequest, reply: FastifyReply): string | undefined {
  // The script of an open page also loads the page, and shows no notice.
  const isRefresh = headers['sec-fetch-dest'] === 'empty'
  const { notice } = cookies
  if (isRefresh || notice === undefined) return undefined
  reply.clearCookie('notice', COOKIE_OPTIONS)
  return new Map(Object.entries(NOTICES)).get(notice)
}
