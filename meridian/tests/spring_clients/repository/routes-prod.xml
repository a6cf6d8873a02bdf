<routes/>
