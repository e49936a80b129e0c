// Sending is the largest cost of a member, and the library repeats itself. Raft is safe if any message is lost, so
// this drops two kinds. Of each kind, the next message is always sent, in case the earlier one was lost.

import { type Message, MessageType } from './library.ts'

/** Returns a function that says whether a message adds nothing. Call it with each message for one member. */
export function createRepetitionCheck(): (message: Message) => boolean {
  let hasReadHeartbeat = false
  let lastReceipt: Message | null = null

  /** A read sends a heartbeat with a context. That one also serves as the heartbeat of the next tick. */
  function isSurplusHeartbeat({ context }: Message): boolean {
    const isSurplus = context === null && hasReadHeartbeat
    hasReadHeartbeat = context !== null
    return isSurplus
  }

  /** A follower confirms an entry, and confirms it again when it hears that the entry is committed. */
  function isSecondReceipt(receipt: Message): boolean {
    const isSecond = receipt.index === lastReceipt?.index && receipt.term === lastReceipt.term
    lastReceipt = isSecond ? null : receipt
    return isSecond
  }

  return (message) => {
    if (message.type === MessageType.MsgHeartbeat) return isSurplusHeartbeat(message)
    return message.type === MessageType.MsgAppResp && !message.reject && isSecondReceipt(message)
  }
}
