/**
 * What users see of the bridge to an MQTT broker: its options and its result.
 */

/** The options of `bridgeMqtt`. */
export interface MqttBridgeOptions {
  /** The filter of the topics that cross, or a list of filters. They may overlap. */
  readonly topics: string | readonly string[]
  /** The user at the broker. Default: the one in the URL, or none. */
  readonly username?: string | undefined
  /** The password of this user. Default: the one in the URL, or none. */
  readonly password?: string | undefined
  /**
   * For `mqtts://` and `wss://`: the authority of the broker, and a certificate of the bridge with its key.
   * Each is PEM, or the path of a file with it. Default: the authorities that Node.js trusts.
   */
  readonly tls?:
    | {
        readonly ca?: string | Uint8Array | undefined
        readonly cert?: string | Uint8Array | undefined
        readonly key?: string | Uint8Array | undefined
      }
    | undefined
}

/** A bridge that this node can run. */
export interface MqttBridge {
  /** Delivers what is under way, and leaves the bridge to the other nodes that have it. */
  close(): Promise<void>
}
