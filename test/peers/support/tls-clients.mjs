// Each client that the manual names, with a node's identity. A client is made once, as in an application. Each call of
// it opens a new connection, and returns the objects that a program might log.

import { once } from 'node:events'
import { Agent, get } from 'node:https'
import { text } from 'node:stream/consumers'
import { connect } from 'node:tls'
import grpc from '@grpc/grpc-js'
import axios from 'axios'
import got from 'got'
import { Redis } from 'ioredis'
import createKnex from 'knex'
import { MongoClient } from 'mongodb'
import mongoose from 'mongoose'
import pg from 'pg'
import postgres from 'postgres'
import { createClient } from 'redis'
import { Sequelize } from 'sequelize'
import { DataSource } from 'typeorm'
import * as undici from 'undici/index.js'
import { WebSocket } from 'ws'

const host = '127.0.0.1'
const ignore = () => undefined

/** Each HTTPS server answers with the status 500, so that the libraries throw their errors. */
const expectStatus500 = (status, error) => {
  if (status !== 500) throw error ?? new Error(`status ${status}`)
}

async function callHttps(url, options) {
  const request = get(url, options)
  const [response] = await once(request, 'response')
  const { socket } = response
  await text(response)
  expectStatus500(response.statusCode)
  return { options, request, response, socket }
}

function clientsOfAgent(name, url, agent) {
  return {
    [`node:https with ${name}`]: async () => await callHttps(url, { agent }),
    [`axios with ${name}`]: async () => {
      const error = await axios.get(url, { httpsAgent: agent, proxy: false }).catch((thrown) => thrown)
      expectStatus500(error.status, error)
      return { error, agent }
    },
    [`got with ${name}`]: async () => {
      const error = await got(url, { agent: { https: agent }, retry: { limit: 0 } }).catch((thrown) => thrown)
      expectStatus500(error.response?.statusCode, error)
      return { error, agent }
    },
  }
}

const fetchWith = (url, dispatcher) => async () => {
  const response = await undici.fetch(url, { dispatcher })
  await response.text()
  expectStatus500(response.status)
  return { dispatcher, response }
}

function postgresClients(tls, { port, database }) {
  const place = { host, port, database, user: 'app', username: 'app' }
  const pool = new pg.Pool({ ...place, ssl: tls({ host }), maxUses: 1 })
  const sql = postgres({ ...place, ssl: tls({ host }), max: 1 })
  const knex = createKnex({
    client: 'pg',
    connection: { ...place, ssl: tls({ host }) },
    pool: { min: 0 },
    log: { warn: ignore },
  })
  const dialect = { dialect: 'postgres', dialectOptions: { ssl: tls({ host }) }, logging: false }
  const sequelize = new Sequelize({ ...place, ...dialect, pool: { maxUses: 1 } })
  const typeorm = new DataSource({ type: 'postgres', ...place, ssl: tls({ host }), extra: { maxUses: 1 } })
  return {
    pg: async () => {
      const client = await pool.connect()
      const error = await client.query('SELECT nothing').catch((thrown) => thrown)
      client.release()
      return { pool, client, error }
    },
    postgres: async () => {
      const result = await sql`SELECT 1`
      await sql.close()
      return { result, options: sql.options }
    },
    knex: async () => {
      await knex.raw('SELECT 1')
      await knex.destroy()
      knex.initialize()
      return { client: knex.client }
    },
    sequelize: async () => ({ sequelize, result: await sequelize.query('SELECT 1') }),
    typeorm: async () => {
      if (!typeorm.isInitialized) await typeorm.initialize()
      return { typeorm, result: await typeorm.query('SELECT 1') }
    },
  }
}

function redisClients(tls, { port }) {
  const redis = createClient({ socket: tls({ tls: true, host, port, reconnectStrategy: false }) }).on('error', ignore)
  const ioredis = new Redis({ host, port, tls: tls(), lazyConnect: true, retryStrategy: null }).on('error', ignore)
  return {
    redis: async () => {
      await redis.connect()
      await redis.ping()
      redis.destroy()
      return { redis, options: redis.options }
    },
    ioredis: async () => {
      await ioredis.connect()
      await ioredis.ping()
      ioredis.disconnect()
      await once(ioredis, 'end')
      return { ioredis }
    },
  }
}

function mongoClients(tls, { url }) {
  const settings = { tls: true, serverSelectionTimeoutMS: 10_000 }
  const withClient = (client) => async () => {
    await client.connect()
    await client.db('admin').command({ ping: 1 })
    await client.close()
    return { client }
  }
  const connection = mongoose.createConnection(url, tls(settings))
  return {
    mongodb: withClient(new MongoClient(url, tls(settings))),
    mongoose: async () => await withClient((await connection.asPromise()).getClient())(),
  }
}

/** The clients that get `identity.tls`. `tls` adds the roots to the options of a driver. */
export function createLoginClients(tls, servers) {
  const { url, port } = servers.https
  const [options, copy] = [tls(), { ...tls() }]
  return {
    ...postgresClients(tls, servers.postgres),
    ...redisClients(tls, servers.redis),
    ...mongoClients(tls, servers.mongo),
    ...clientsOfAgent('an agent', url, new Agent(tls())),
    'node:https with the options': async () => await callHttps(url, options),
    'node:tls with a copy': async () => {
      const socket = connect({ ...copy, host, port })
      socket.write('GET / HTTP/1.0\r\n\r\n')
      expectStatus500(Number((await text(socket)).split(' ')[1]))
      return { socket }
    },
    undici: fetchWith(url, new undici.Agent({ connect: tls({ maxCachedSessions: 0 }) })),
  }
}

/** The clients with which a node calls another node. */
export function createNodeClients(identity, { url, target }) {
  const options = identity.clientOptions()
  const channelOverride = identity.grpcChannel(grpc, { target })
  const client = new grpc.Client(target, grpc.credentials.createInsecure(), { channelOverride })
  return {
    ...clientsOfAgent('clientOptions', url, options.agent),
    dispatcher: fetchWith(url, identity.dispatcher(undici)),
    ws: async () => {
      const socket = new WebSocket(url, options)
      await once(socket, 'open')
      socket.close()
      return { socket }
    },
    grpcChannel: async () => {
      const { promise, resolve } = Promise.withResolvers()
      const call = client.makeUnaryRequest('/ask', Buffer.from, String, 'hello', resolve)
      const error = await promise
      if (error.details !== 'worker') throw error
      return { client, call, error }
    },
  }
}

/** Shows the node's first certificate for ever, so that a test sees whether the server refuses an expired one. */
export function createStaleClient(tls, { url }) {
  const { cert, key } = tls()
  return async () => await callHttps(url, { cert, key, ca: tls().ca, agent: false })
}
