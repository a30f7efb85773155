"""Python's standard library as a server (`serve PORT`) and as clients (`CLIENT PORT`), which print what they saw as JSON."""
import hashlib, http.client, http.server, json, sys, time, urllib.error, urllib.request


class Handler(http.server.BaseHTTPRequestHandler):
    """Speaks HTTP/1.0, so a response ends with its connection."""

    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'x' * int(self.path[1:]))

    def do_POST(self):
        body = self.rfile.read(int(self.headers['Content-Length']))
        self.send_response(201, 'Stored')
        self.end_headers()
        self.wfile.write(f"{len(body)} {self.headers['Expect']} {[name for name in self.headers if 'SOAP' in name]}".encode())

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


def slow_download(port):
    """`read(n)` raises no error if the body ends early."""
    response = urllib.request.urlopen(f'http://127.0.0.1:{port}/large')
    digest, length, size = hashlib.md5(), 0, int(response.headers['Content-Length'])
    pauses = [size - (left << 20) for left in (16, 8, 5, 3)]
    while data := response.read(1 << 16):
        digest.update(data)
        length += len(data)
        if pauses and length >= pauses[0]:
            pauses.pop(0)
            time.sleep(1.5)
    return {'length': length, 'digest': digest.hexdigest()}


def chunked_upload(port):
    connection = http.client.HTTPConnection('127.0.0.1', port)
    connection.request('POST', '/digest', iter([b'a' * 70_000, b'b']), {'SOAPAction': 'a'})
    response = connection.getresponse()
    return {'reason': response.reason, 'body': response.read().decode(), 'names': ' '.join(name for name in response.headers if name.startswith('X-'))}


def refused_upload(port):
    """Sends the whole body before it reads."""
    try:
        return {'status': urllib.request.urlopen(f'http://127.0.0.1:{port}/refuse', b'x' * (40 << 20)).status}
    except urllib.error.HTTPError as error:
        return {'status': error.code}
    except OSError:
        return {'status': 'connection error'}


if sys.argv[1] == 'serve':
    server = Server(('127.0.0.1', int(sys.argv[2])), Handler)
    print('listening', flush=True)
    server.serve_forever()
else:
    print(json.dumps(globals()[sys.argv[1]](int(sys.argv[2]))))
