import type { FastifyReply } from 'fastify'
import type { Html } from './html.ts'
import { Refusal } from './refusal.ts'

/** Returns a field of a form or of a query. A field that is missing or repeated is empty. */
export function fieldOf(fields: unknown, name: string): string {
  const value = (Object(fields) as Readonly<Record<string, unknown>>)[name]
  if (typeof value !== 'string') return ''
  // PostgreSQL cannot store this character.
  if (value.includes('\0')) throw new Refusal(400, `The field ${name} contains a null character.`)
  return value
}

export const sendPage = (reply: FastifyReply, page: Html): FastifyReply =>
  reply.type('text/html; charset=utf-8').send(page.markup)
