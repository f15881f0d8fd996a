package admin

import _ "trine/tests/protocols"
