# What a program in Python does with a node, by the standard library as it comes. Arguments: a token, then
# the addresses to do it at. Ends with an error where something is not as it should be.

import http.client
import json
import sys
from urllib.error import HTTPError
from urllib.parse import quote, urlencode, urlsplit
from urllib.request import Request, urlopen

LARGE = bytes(1024 * 1024)


def answer(status, url, **options):
    request = Request(url, **options)
    request.add_header('Authorization', 'Bearer ' + sys.argv[1])
    try:
        with urlopen(request) as response:
            found, body, headers = response.status, response.read(), response.headers
    except HTTPError as error:
        found, body, headers = error.code, error.read(), error.headers
    assert found == status, (request.method, url, found, body)
    return body, headers


def by_urllib(base):
    url = base + '/v1/kv/' + quote('python / ä +', safe='')
    _, headers = answer(204, url, data=b'one', method='PUT')
    answer(204, url, data=b'two', method='PUT', headers={'If-Match': headers['ETag']})
    answer(412, url, data=b'three', method='PUT', headers={'If-Match': headers['ETag']})
    assert answer(200, url)[0] == b'two'
    answer(204, url, data=LARGE, method='PUT')
    assert answer(200, url)[0] == LARGE
    assert answer(200, url, method='HEAD')[0] == b''
    answer(204, url, method='DELETE')
    answer(404, url)
    form = {'key': 'my file'}
    answer(204, base + '/v1/kv?' + urlencode(form), data=b'v', method='PUT')
    assert answer(200, base + '/v1/kv/my%20file')[0] == b'v'
    ops = json.dumps({'ops': [{'op': 'get', 'key': 'my file'}]}).encode()
    refused, _ = answer(415, base + '/v1/batch', data=ops)
    assert 'application/json' in json.loads(refused)['detail'], refused
    results, _ = answer(200, base + '/v1/batch', data=ops, headers={'Content-Type': 'application/json'})
    assert json.loads(results)['results'][0]['value'] == 'v', results


def by_http_client(base):
    place = urlsplit(base)
    connection = http.client.HTTPConnection(place.hostname, place.port)
    headers = {'authorization': 'bearer ' + sys.argv[1]}
    for body in [b'text', iter([b'in ', b'chunks']), b'', LARGE]:
        for method, sent in [('PUT', body), ('GET', None)]:
            connection.request(method, '/v1/kv/python', body=sent, headers=headers)
            response = connection.getresponse()
            found = response.read()
            assert response.status == (204 if method == 'PUT' else 200), (method, found)
    assert found == LARGE


for address in sys.argv[2:]:
    by_urllib(address)
    by_http_client(address)
