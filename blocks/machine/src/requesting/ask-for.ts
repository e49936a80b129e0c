// Sends one message to a server, and refuses a response that lacks the wanted field.

import { type Message, parseMessage } from '@leastwise/protocol/messages.ts'
import { sendMessage, wrongServer } from './send-message.ts'

/** Returns the response, and the text in its `field`. */
export async function askFor(
  field: string,
  ...call: Parameters<typeof sendMessage>
): Promise<{ readonly text: string; readonly response: Message }> {
  const [server, route] = call
  const response = parseMessage(await sendMessage(...call)) ?? {}
  const text = response[field]
  if (typeof text !== 'string') throw wrongServer(server.origin, route)
  return { text, response }
}
