// The paths and addresses that the programs share. Their defaults are those of `demo.mjs`.
import { join } from 'node:path'

export const inData = (...names) => join(import.meta.dirname, 'data', ...names)

export const SHOP_PORT = 8450

const socketUrl = (name, port) => `postgres://postgres@${encodeURIComponent(inData(name))}:${port}/postgres`

/** The database in which the replicas keep their state. */
export const STORE_URL = process.env.STORE_URL ?? socketUrl('store', 5432)
/** The administrator's login to the database of `billing`. */
export const SHOP_URL = process.env.SHOP_URL ?? socketUrl('shop', SHOP_PORT)
export const UNLOCK_KEY_FILE = process.env.UNLOCK_KEY_FILE ?? inData('unlock.key')
export const SERVICE_LIFETIME_MS = Number(process.env.SERVICE_LIFETIME_MS ?? 3_600_000)

export const ZONE = 'pay'
export const REPLICA_PORTS = [8441, 8442]
// `web/nginx.conf` has these ports too.
export const BILLING_PORTS = [8451, 8452]
export const WEB_URL = 'http://127.0.0.1:8080'
export const STATUS_URL = 'http://127.0.0.1:8081'
