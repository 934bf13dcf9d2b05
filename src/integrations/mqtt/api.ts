/**
 * What users see of the MQTT endpoint: its options, its users and its result.
 */

/** The certificate of an endpoint. Each entry is PEM, or the path of a file with it. */
export interface MqttTls {
  readonly cert: string | Uint8Array
  readonly key: string | Uint8Array
  /** With it, each device must show a certificate of this authority. */
  readonly ca?: string | Uint8Array | undefined
}

/** What a user may do. An empty list allows nothing. */
export interface MqttRights {
  /** The filters of the topics on which it may publish, also as a will. Default: all. */
  readonly publish?: readonly string[] | undefined
  /** The filters of the topics that it may read. Default: all. */
  readonly subscribe?: readonly string[] | undefined
}

/** A user for `addMqttUser`. */
export interface MqttUser extends MqttRights {
  readonly name: string
  readonly password: string
}

/** The contents of a users file. `hash` is what `addMqttUser` has made of the password. */
export interface MqttUsers {
  /** 2 allows `%c` and `%u` in filters, and the hashes of mosquitto. */
  readonly version: 1 | 2
  readonly users: readonly (MqttRights & { readonly name: string; readonly hash: string })[]
}

/** The options of `serveMqtt`. */
export interface MqttOptions {
  /** Default 1883, and 8883 with `tls`. 0 takes any free port. */
  readonly port?: number | undefined
  /** Default "127.0.0.1". An address that other machines can reach needs `users` or `anonymous`. */
  readonly host?: string | undefined
  /**
   * URLs in place of `port` and `host`: `mqtt://`, `mqtts://`, `ws://` or `wss://`, and `HOST:PORT`. All
   * share one set of sessions. WebSocket needs the package ws.
   */
  readonly listen?: readonly string[] | undefined
  /** For `mqtts://` and `wss://`. Without `listen`, it makes the port one of `mqtts://`. */
  readonly tls?: MqttTls | undefined
  /** The path of a users file, whose changes apply within a second, or its contents. */
  readonly users?: string | MqttUsers | undefined
  /** Lets everybody in without a password, also other machines and the web pages of any site. */
  readonly anonymous?: boolean | undefined
  /** The filter of the topics that devices share with the mesh. They can use no others. Default "#". */
  readonly topics?: string | undefined
  /** Whether the retained values are also on disk, in the state folder. Default false. */
  readonly persist?: boolean | undefined
  /**
   * The subscription groups of programs that devices join with `$share/NAME/FILTER`, so that they take
   * messages from these programs. Groups with other names are for devices alone. Default: none.
   */
  readonly groups?: readonly string[] | undefined
  /**
   * Sends one copy of a message with the identifiers of all matching subscriptions, as 0.4 did. Default
   * false: one copy for each identifier, as mosquitto does and Node-RED needs.
   */
  readonly mergeIdentifiers?: boolean | undefined
}

/** A running endpoint. It also ends with its node. */
export interface MqttEndpoint {
  /** The port of the first URL. */
  readonly port: number
  /** Where it listens, with the real ports. */
  readonly urls: readonly string[]
  /**
   * Finishes the messages in flight, hands the persistent sessions and the wills to another endpoint, and
   * disconnects the devices. When no other endpoint takes them, it publishes the wills, and the sessions end.
   */
  close(): Promise<void>
}
