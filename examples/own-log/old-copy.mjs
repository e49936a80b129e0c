import { cpSync, mkdirSync } from 'node:fs'
import { createLog, openLog } from 'leastwise/raftlog/node'
import { options } from './anchored.mjs'

const newLog = await createLog(options)
await newLog.close()
mkdirSync('old-copy', { mode: 0o700 })
cpSync('log', 'old-copy', { recursive: true })

const log = await openLog(options)
await log.append([Buffer.from('evict node 7')])
await log.close()

const oldCopy = { ...options, directory: 'old-copy' }
await openLog(oldCopy).catch((error) => console.log(error.code))
