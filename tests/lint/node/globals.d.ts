// The parts of the Node.js API that the client and its driver use.  Only Debian's build of nodejs includes
// @types/node, and the check must also work with other builds.
declare module "node:crypto" {
  function createHash(algorithm: "sha256"): { update(text: string): { digest(encoding: "hex"): string } };
  function randomUUID(): string;
}
declare module "node:events" {
  function once(target: EventTarget, event: string, options: { signal: AbortSignal }): Promise<unknown[]>;
}
declare module "node:readline" {
  function createInterface(options: { input: unknown }): AsyncIterable<string>;
}
declare module "node:util" {
  function isDeepStrictEqual(a: unknown, b: unknown): boolean;
}
declare module "node:fs" {
  function readFileSync(path: string, encoding: "utf8"): string;
}
declare module "node:os" {
  function hostname(): string;
  function uptime(): number;
}
declare module "node:dns" {
  interface LookupAddress {
    address: string;
    family: number;
  }
  function lookup(host: string, options: { all: true }, done: (error: Error | null, all: LookupAddress[]) => void): void;
}
declare module "node:net" {
  interface Socket {
    writable: boolean;
    ref(): this;
    unref(): this;
    off(event: "data", listener: () => void): this;
    on(event: "connect" | "data" | "free", listener: () => void): this;
    on(event: "error", listener: (error: Error) => void): this;
    destroy(): void;
  }
  function connect(options: { host?: string; port: number; noDelay: boolean }): Socket;
  function isIP(text: string): number;
}
declare module "node:tls" {
  import { Socket } from "node:net";
  function createSecureContext(options: { ca?: string }): object;
  function connect(options: { socket: Socket; host: string; servername?: string; secureContext: object }): Socket;
}
declare module "node:http" {
  import { Socket } from "node:net";
  interface IncomingMessage extends AsyncIterable<string> {
    statusCode?: number;
    headers: Record<string, string | string[] | undefined>;
    setEncoding(encoding: "utf8"): this;
    on(event: "data", listener: (chunk: string) => void): this;
    on(event: "end", listener: () => void): this;
    on(event: "error", listener: (error: Error) => void): this;
    destroy(): void;
  }
  interface ClientRequest {
    on(event: "error", listener: (error: Error) => void): this;
    on(event: "response", listener: (response: IncomingMessage) => void): this;
    end(data?: string): this;
    destroy(): void;
  }
  interface RequestOptions {
    host: string;
    port: number;
    defaultPort: number;
    createConnection(options: object, done: (error: Error | null, socket?: Socket) => void): Socket | undefined;
    method: string;
    path: string;
    headers: Record<string, string>;
  }
  function request(options: RequestOptions): ClientRequest;
}
declare module "node:https" {
  export { request } from "node:http";
}
interface Buffer {
  toString(encoding: "base64" | "hex"): string;
}
declare const Buffer: { from(text: string): Buffer; of(...bytes: number[]): Buffer };
declare const process: {
  argv: string[];
  env: Record<string, string | undefined>;
  pid: number;
  stdin: { on(event: "end", listener: (value?: unknown) => void): { resume(): void }; destroy(): void };
  on(event: "SIGINT" | "SIGTERM", listener: () => void): void;
  emitWarning(warning: Error): void;
};
interface AbortSignal {
  throwIfAborted(): void;
}
// The DOM library declares timers as numbers.
interface Number {
  unref(): void;
}
declare module "node:path" {
  function basename(path: string): string;
  function isAbsolute(path: string): boolean;
  function resolve(path: string): string;
}
