// The message after a change. It travels in a cookie that the next page deletes. In the URL, it would come back with
// each reload and with the browser's Back button, and claim a change that has not happened.
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Fleet } from './blocks.ts'
import { findEvictedMachine } from './machines.ts'

const COOKIE_OPTIONS = { path: '/', httpOnly: true, sameSite: 'lax', maxAge: 60 } as const

const NOTICES = {
  customer: 'The customer is added. You can now add its machines.',
  secret: 'The secret is changed. Each machine gets it as soon as it is online.',
}

/** The cookie of a removal has only the id of the machine's token, so nobody can put a text on the page with it. */
const REMOVAL = 'removal-'
type Notice = keyof typeof NOTICES | `${typeof REMOVAL}${string}`

async function describeRemoval(fleet: Fleet, tokenId: string): Promise<string> {
  const machine = await findEvictedMachine(fleet, tokenId)
  if (machine === undefined)
    return 'The machine is removed. It has never joined, and its install command no longer works.'
  // These two characters keep a name that runs from right to left from reordering the sentence.
  const name = `\u2068${machine.name}\u2069`
  return `The machine ${name} is removed. It has had the secret of ${machine.customer}, so change that secret now.`
}

export function redirectWithNotice(reply: FastifyReply, notice: Notice): FastifyReply {
  // A script shows no notice, and may keep only one cookie, which is its session.
  const wantsPage = reply.request.headers.accept?.includes('text/html') === true
  if (wantsPage) reply.setCookie('notice', notice, COOKIE_OPTIONS)
  return reply.redirect('/', 303)
}

export async function takeNotice(
  fleet: Fleet,
  { cookies, headers }: FastifyRequest,
  reply: FastifyReply,
): Promise<string | undefined> {
  // The script of an open page also loads the page, and shows no notice.
  const isRefresh = headers['sec-fetch-dest'] === 'empty'
  const { notice } = cookies
  if (isRefresh || notice === undefined) return undefined
  reply.clearCookie('notice', COOKIE_OPTIONS)
  if (notice.startsWith(REMOVAL)) return await describeRemoval(fleet, notice.slice(REMOVAL.length))
  return new Map(Object.entries(NOTICES)).get(notice)
}
