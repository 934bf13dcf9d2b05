/**
 * Signatures as docs/reference/api.md shows them: what a caller must know, without what only the compiler
 * needs. A type that cannot be imported is replaced by its content.
 */

import { SyntaxKind } from 'typescript/unstable/ast'
import { SymbolFlags } from 'typescript/unstable/sync'

/** Types that are not exported, and that SHORT_TYPES replaces by something plainer than their content. */
const REPLACED = [
  'Arguments',
  'Untyped',
  'EngineSource',
  'SchemaResult',
  'Validated',
  'SchemaOptions',
  'Given',
]

/**
 * With a contract, the compiler checks bodies and replies. The types that do this are hard to read, so the
 * reference has short names for them.
 */
const SHORT_TYPES = [
  [/^(\w+)<(?:Verb|Filter|Topic) extends .+?>(?=\()/, '$1'],
  [/BodyOf<Contract, Verb>/g, 'Body'],
  [/Validated<Body, Given<Input>, Given<Output>>/, 'Body'],
  [/SchemaOptions<Body, Input, Output>/, 'HandleOptions'],
  [/Given<(\w+)>/, '$1'],
  [/ReplyOf<Contract, Verb>/g, 'Reply'],
  [/ItemOf<Contract, Verb>/g, 'Item'],
  [/ValueOf<Topics, Filter>|Topics\[Topic\]/g, 'Value'],
  [/: (?:Verb\b|Filter\b|Topic\b|keyof Topics & string|VerbOf<Contract>|Untyped<Contract>)/g, ': string'],
  [/\.\.\.rest: Arguments<Body, (.+?)>(?=\))/, 'body?: Body, options?: $1'],
  [/<(\w+)(?: extends AnyContract)? = (?:AnyTopics|AnyContract|BodyValue)>/g, '<$1>'],
  [/<(\w+) = BodyValue, (\w+) = BodyValue>/g, '<$1, $2>'],
  [/ & \(Pick<Required<.+?>\)/, ''],
  [/Required<(NodeStatus|MessageResult)>/g, '$1'],
  [/Readonly<(Record<[^<>]+>)>/g, '$1'],
  [/Extract<Outcome, ('\w+')>/g, '$1'],
  [/Pick<Node, [^<>]+>/g, 'Node'],
  [/EngineSource/g, 'StoreEngine'],
  [/SchemaResult \| Promise<SchemaResult>/, 'object'],
  [/^on<K extends ListenedKind>\(kind: K(.+)<K>/, 'on(kind: ListenedKind$1<typeof kind>'],
  [/^settle<T>\(promise: Promise<T>(.+)<T>/, 'settle(promise: Promise<Result>$1<Result>'],
  [/^get (\w+)\(\)/, '$1'],
  [/(\?: [^;]+?) \| undefined(?=$|;| })/g, '$1'],
  [/^(\w+\?: {.*}) \| undefined$/, '$1'],
]

export function originOf(symbol, checker) {
  return symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
}

/** Those of this package, without the implementation of a function that has several signatures. */
export function declarationsOf(symbol) {
  const own = symbol.declarations.filter(({ path }) => !path.includes('/node_modules/'))
  const nodes = own.map((declaration) => declaration.resolve())
  return nodes.length > 1 ? nodes.filter(({ body }) => body === undefined) : nodes
}

export function commentOf(node) {
  const owner = node.kind === SyntaxKind.VariableDeclaration ? node.parent.parent : node
  // The text may begin with a line comment that belongs to the statement before.
  return withoutStars(
    owner.jsDoc
      ?.at(-1)
      ?.getText()
      .replace(/^[\s\S]*?(?=\/\*\*)/, '') ?? '',
  )
}

export function withoutStars(comment) {
  return comment.replace(/^\s*\/\*\*|\*\/\s*$|^ *\*(?!\/)/gm, '').trim()
}

/** Members and parameters with this tag exist for the tests of zmqnet itself. */
export function isInternal(node) {
  return commentOf(node).includes('@internal')
}

export class Signatures {
  #checker
  #exported

  /** `exported` has the names that users can import. */
  constructor(checker, exported) {
    this.#checker = checker
    this.#exported = exported
  }

  /** The declaration in one line. */
  of(node) {
    const line = this.#textOf(node)
      .replace(/\/\*\*[\s\S]*?\*\/|(?<=\s)\/\/ .*/g, '')
      .replace(/^(?:export |async |function )+|\breadonly\s/g, '')
      .replace(/(?<=[\w\])'>}])\s*\n\s*(?=[\w'"~]+(?:\??:|\())/g, '; ')
      .replace(/(?<=[(<])\s+|,?\s+(?=[)])|(?<=[(:=]\s*)\|\s/g, '')
      .replace(/\s+/g, ' ')
      .trim()
    return SHORT_TYPES.reduce((text, [pattern, short]) => text.replace(pattern, short), line)
  }

  /** The source of a node, in which each part that users would not understand is replaced. */
  #textOf(node) {
    const own = this.#replacementOf(node)
    if (own !== undefined) return own
    const source = node.getText()
    let text = ''
    let done = 0
    node.forEachChild((child) => {
      const start = child.getStart() - node.getStart()
      const isLeftOut = child === node.body || (child.kind === SyntaxKind.Parameter && isInternal(child))
      const before = source.slice(done, start)
      text += isLeftOut ? before.replace(/,[\s\S]*$/, '') : before + this.#textOf(child)
      done = start + child.getText().length
    })
    return text + source.slice(done)
  }

  #replacementOf(node) {
    if (node.kind === SyntaxKind.Parameter && node.initializer !== undefined) {
      const type = node.type === undefined ? this.#typeOf(node) : this.#textOf(node.type)
      const isPlain = node.initializer.kind === SyntaxKind.StringLiteral
      return isPlain ? undefined : `${node.name.getText()}?: ${type}`
    }
    if (node.kind === SyntaxKind.TypeAliasDeclaration && /\btypeof\b/.test(node.type.getText()))
      return `type ${node.name.getText()} = ${this.#typeOf(node.type)}`
    return node.kind === SyntaxKind.TypeReference ? this.#contentOf(node.typeName) : undefined
  }

  /** The content of a type of this package that is not exported; undefined for all others. */
  #contentOf(name) {
    if (this.#exported.has(name.getText()) || REPLACED.includes(name.getText())) return undefined
    const [declaration] = declarationsOf(originOf(this.#checker.getSymbolAtLocation(name), this.#checker))
    if (declaration?.kind === SyntaxKind.InterfaceDeclaration)
      return `{ ${declaration.members.map((member) => this.of(member)).join('; ')} }`
    if (declaration?.kind !== SyntaxKind.TypeAliasDeclaration) return undefined
    return this.of(declaration).replace(/^.+? = /, '')
  }

  /** The type that the compiler has worked out. */
  #typeOf(node) {
    const type = this.#checker.getTypeAtLocation(node)
    const parts = node.kind === SyntaxKind.Parameter ? [type] : type.getTypes()
    return parts.map((part) => this.#checker.typeToString(part).replaceAll('"', "'")).join(' | ')
  }
}
