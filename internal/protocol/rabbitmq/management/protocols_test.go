package management

import _ "trine/tests/protocols"
