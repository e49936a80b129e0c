// Two agents encrypt a message with the keys that their manager gives to all nodes.
import assert from 'node:assert/strict'
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'

process.chdir(process.argv[2] ?? 'data')
const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0', networkKeys: true })
const { token } = await manager.tokens.create({ role: 'worker', uses: 2 })
const sender = await openAgent({ directory: 'sender', managers: [manager.address], token })
const receiver = await openAgent({ directory: 'receiver', managers: [manager.address], token })

// Each sender derives a key of its own, so that two senders never use one nonce with one key.
const keyOf = (shared, nodeId) => Buffer.from(hkdfSync('sha256', shared, '', `gossip ${nodeId}`, 32))

// A real program runs `for await (const keys of node.networkKeys())`, and keeps the newest keys.
const { current } = (await sender.networkKeys().next()).value
const nonce = randomBytes(12)
const cipher = createCipheriv('aes-256-gcm', keyOf(current.key, sender.id), nonce)
const data = Buffer.concat([cipher.update('hello'), cipher.final()])
const message = { from: sender.id, keyNumber: current.number, nonce, data, tag: cipher.getAuthTag() }

const { keys } = (await receiver.networkKeys().next()).value
const key = keyOf(keys.get(message.keyNumber), message.from)
const decipher = createDecipheriv('aes-256-gcm', key, message.nonce, { authTagLength: 16 }).setAuthTag(message.tag)
assert.equal(String(Buffer.concat([decipher.update(message.data), decipher.final()])), 'hello')

await Promise.all([sender.close(), receiver.close()])
await manager.close()
